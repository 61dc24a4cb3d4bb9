package kubeschema

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The rules follow pkg/scheduler/apis/config/validation.

// schedulerPassthroughSince is the first Talos version that passes the scheduler's configuration on unchanged. Older versions
// re-encode it with their own types and drop unknown fields (controllers/k8s/render_config_static_pods.go).
var schedulerPassthroughSince = fleet.Version{Major: 1, Minor: 13, Patch: 3}

// upstreamSchedulerImage matches the standard kube-scheduler in any registry. A custom scheduler may have more plugins.
var upstreamSchedulerImage = regexp.MustCompile(`/kube-scheduler:v1\.\d+\.\d+(@|$)`)

// schedulerPlugins lists the plugins across all versions (pkg/scheduler/framework/plugins/names).
var schedulerPlugins = []string{
	"DefaultBinder", "DefaultPreemption", "DeferredPodScheduling", "DynamicResources", "GangScheduling", "ImageLocality",
	"InterPodAffinity", "NodeAffinity", "NodeDeclaredFeatures", "NodeName", "NodePorts", "NodeResourcesBalancedAllocation",
	"NodeResourcesFit", "NodeUnschedulable", "NodeVolumeLimits", "PodGroupPodsCount", "PodTopologySpread", "PrioritySort",
	"SchedulingGates", "TaintToleration", "TopologyPlacementGenerator", "VolumeBinding", "VolumeRestrictions", "VolumeZone",
}

// removedPlugins were removed in Kubernetes 1.31.
var removedPlugins = []string{"AzureDiskLimits", "CinderLimits", "EBSLimits", "GCEPDLimits"}

func (ck *checker) checkScheduler() {
	c := ck.config.K8sSchedulerConfig()
	if c == nil || !c.Enabled() || len(c.Config()) == 0 {
		return
	}

	const root = "kube-scheduler.KubeSchedulerConfiguration"
	failure := neverStartsMessage("kube-scheduler")
	top := ck.newFile("kube-scheduler configuration", c.Config(), failure)
	program := ck.programDecoder("kube-scheduler", c.Image(), failure).strict()
	reader := program
	if ck.talos.Before(schedulerPassthroughSince) {
		reader = ck.talosDecoder("")
	}
	reader.onWrongType = controlPlaneFailure // every Talos version checks the types
	reader.decode(top, root)

	top.get("parallelism").checkRange(1, noLimit)
	top.get("percentageOfNodesToScore").checkRange(0, 100)
	top.get("podInitialBackoffSeconds").checkRange(1, noLimit)
	if initial, ok := top.get("podInitialBackoffSeconds").orDefault(1).integer(); ok {
		top.get("podMaxBackoffSeconds").orDefault(10).checkRange(initial, noLimit)
	}
	top.get("clientConnection", "burst").checkRange(0, noLimit)
	checkLeaderElection(top.get("leaderElection"))
	for _, extender := range top.get("extenders").items() {
		if !extender.get("prioritizeVerb").isEmpty() {
			extender.get("weight").orDefault(0).checkRange(1, noLimit)
		}
	}

	profiles := top.get("profiles")
	profiles.checkUnique("schedulerName")
	for _, profile := range profiles.items() {
		if len(profiles.items()) > 1 {
			profile.get("schedulerName").require("name each profile: pods that specify none use default-scheduler")
		}
		profile.get("percentageOfNodesToScore").checkRange(0, 100)
		if upstreamSchedulerImage.MatchString(c.Image()) {
			checkPluginNames(profile, program.minor)
		}
		checkPluginArgs(profile.get("pluginConfig"), program)
	}
}

// checkLeaderElection follows config/validation in k8s.io/component-base.
func checkLeaderElection(election value) {
	if election.get("leaderElect").equals(false) {
		return
	}
	election.get("resourceLock").checkOneOf("leases")
	lease, _ := election.get("leaseDuration").orDefault("15s").duration()
	renew, _ := election.get("renewDeadline").orDefault("10s").duration()
	if lease > 0 && lease <= renew {
		election.get("leaseDuration").reject(fmt.Sprintf("(%s) is not above renewDeadline (%s)", lease, renew), "set both: the defaults are 15s and 10s")
	}
}

func checkPluginNames(profile value, minor int) {
	known := schedulerPlugins
	if minor < 31 {
		known = slices.Concat(known, removedPlugins)
	}
	checkName := func(plugin value, report func(v value, text, hint string)) {
		v := plugin.get("name")
		if name, ok := v.text(); ok && !slices.Contains(known, name) {
			hint := "remove it"
			if near := closestName(name, known); near != "" {
				hint = "use " + near
			}
			report(v, fmt.Sprintf("is %q, which kube-scheduler does not have", name), hint)
		}
	}

	points := profile.get("plugins")
	for _, point := range points.keys() {
		if loadFieldTable().typeOf("kube-scheduler.Plugins", point, minor) == "" {
			continue
		}
		for _, plugin := range points.get(point, "enabled").items() {
			checkName(plugin, value.reject)
		}
		for _, plugin := range points.get(point, "disabled").items() {
			if !plugin.get("name").equals("*") {
				checkName(plugin, value.warn)
			}
		}
	}
	for _, plugin := range profile.get("pluginConfig").items() {
		checkName(plugin, value.warn)
	}
}

// checkPluginArgs checks the arguments of the built-in plugins. Every Talos version passes them on unchanged.
func checkPluginArgs(configs value, program decoder) {
	configs.checkUnique("name")
	for _, config := range configs.items() {
		name, _ := config.get("name").text()
		root := "kube-scheduler." + name + "Args"
		if len(loadFieldTable().fieldNames(root, program.minor)) == 0 {
			continue
		}
		args := config.get("args")
		args.path = fmt.Sprintf("%s[%s].args", configs.path, name)
		program.decode(args, root)

		switch name {
		case "InterPodAffinity":
			args.get("hardPodAffinityWeight").checkRange(0, 100)
		case "NodeResourcesFit":
			checkScoring(args.get("scoringStrategy"))
		case "PodTopologySpread":
			checkTopologySpread(args)
		}
	}
}

func checkScoring(strategy value) {
	if strategy.isEmpty() {
		return
	}
	strategy.get("type").requireOneOf("LeastAllocated", "MostAllocated", "RequestedToCapacityRatio")
	for _, resource := range strategy.get("resources").items() {
		resource.get("weight").checkRange(0, 100)
	}
	if !strategy.get("type").equals("RequestedToCapacityRatio") {
		return
	}

	shape := strategy.get("requestedToCapacityRatio", "shape")
	shape.require("use points such as [{utilization: 0, score: 0}, {utilization: 100, score: 10}]")
	for _, point := range shape.items() {
		point.get("utilization").checkRange(0, 100)
		point.get("score").checkRange(0, 10)
	}
}

func checkTopologySpread(args value) {
	defaulting, constraints := args.get("defaultingType").orDefault("System"), args.get("defaultConstraints")
	defaulting.checkOneOf("List", "System")
	if defaulting.equals("System") && !constraints.isEmpty() {
		constraints.reject("requires another defaultingType", "also set defaultingType: List")
	}
	for _, c := range constraints.items() {
		c.get("maxSkew").orDefault(0).checkRange(1, noLimit)
		c.get("topologyKey").require("use a node label, such as kubernetes.io/hostname")
		c.get("whenUnsatisfiable").requireOneOf("DoNotSchedule", "ScheduleAnyway")
		if selector := c.get("labelSelector"); selector.raw != nil && !selector.isUnknown() {
			selector.reject("cannot be set", "remove it: kube-scheduler derives it from each pod")
		}
	}
}
