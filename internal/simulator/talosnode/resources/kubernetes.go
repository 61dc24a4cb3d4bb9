package resources

import (
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"
)

const staticPodsURL = "http://127.0.0.1:41245" // the kubelet's source of static pods; the port is arbitrary

// addKubernetes adds the resources of a configured node: the kubelet's settings and status and, on a control plane, the static pods.
func (v View) addKubernetes(desired *desiredResources) {
	desired.add("k8s.StaticPodServerController",
		withSpec(k8s.NewStaticPodServerStatus(k8s.NamespaceName, k8s.StaticPodServerStatusResourceID), k8s.StaticPodServerStatusSpec{URL: staticPodsURL}))
	if !v.isConfigured() {
		return
	}
	v.addKubelet(desired)
	v.addEndpoints(desired)
	v.addNode(desired)
	if v.Type.IsControlPlane() {
		v.addControlPlane(desired)
	}
}

func (v View) addKubelet(desired *desiredResources) {
	c := v.Running.K8sKubeletConfig()
	if v.Nodename == "" || c == nil {
		return
	}
	desired.add("k8s.NodenameController", withSpec(k8s.NewNodename(k8s.NamespaceName, k8s.NodenameID),
		k8s.NodenameSpec{Nodename: v.Nodename, HostnameVersion: "1"}))
	pods, services := v.kubeSubnets()
	desired.add("k8s.NodeIPConfigController", withSpec(k8s.NewNodeIPConfig(k8s.NamespaceName, k8s.KubeletID),
		k8s.NodeIPConfigSpec{ValidSubnets: []string{"0.0.0.0/0"}, ExcludeSubnets: append(pods, services...)}))
	desired.add("k8s.NodeIPController", withSpec(k8s.NewNodeIP(k8s.NamespaceName, k8s.KubeletID), k8s.NodeIPSpec{Addresses: firstAddrOnly(v.globalAddrs())}))
	desired.add("k8s.KubeletConfigController", withSpec(k8s.NewKubeletConfig(k8s.NamespaceName, k8s.KubeletID), k8s.KubeletConfigSpec{
		Image: c.Image(), ClusterDNS: nonNil(c.ClusterDNS()), ClusterDomain: v.clusterDomain(), ExtraConfig: c.ExtraConfig(),
		DefaultRuntimeSeccompEnabled: c.DefaultRuntimeSeccompProfileEnabled(),
		DisableManifestsDirectory:    c.DisableManifestsDirectory(), StaticPodListURL: staticPodsURL,
	}))
	if v.NoKubeletSpec {
		return
	}
	desired.add("k8s.KubeletSpecController", withSpec(k8s.NewKubeletSpec(k8s.NamespaceName, k8s.KubeletID), k8s.KubeletSpecSpec{
		Image: c.Image(), ExpectedNodename: v.Nodename,
		Args: []string{
			"--bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubeconfig", "--cert-dir=/var/lib/kubelet/pki",
			"--config=/etc/kubernetes/kubelet.yaml", "--hostname-override=" + v.Nodename,
			"--kubeconfig=/etc/kubernetes/kubeconfig-kubelet",
		},
		Config: map[string]any{"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration"},
	}))
	desired.add("", k8s.NewKubeletLifecycle(k8s.NamespaceName, k8s.KubeletLifecycleID))
}

func (v View) kubeSubnets() (pods, services []string) {
	pods, services = []string{}, []string{}
	n := v.Running.K8sNetworkConfig()
	if n == nil {
		return pods, services
	}
	for _, p := range n.PodCIDRs() {
		pods = append(pods, p.String())
	}
	for _, p := range n.ServiceCIDRs() {
		services = append(services, p.String())
	}
	return pods, services
}

func (v View) clusterDomain() string {
	if n := v.Running.K8sNetworkConfig(); n != nil {
		return n.DNSDomain()
	}
	return ""
}

func firstAddrOnly(all []netip.Addr) []netip.Addr { return all[:min(1, len(all))] }

// addEndpoints adds the API server endpoints: from the config, from Kubernetes once the node is registered, and KubePrism's
// combination of both.
func (v View) addEndpoints(desired *desiredResources) {
	c := v.Running.K8sClusterConfig()
	if c == nil || c.ClusterEndpoint() == nil {
		return
	}
	host := c.ClusterEndpoint().Hostname()
	static := k8s.EndpointSpec{Addresses: []netip.Addr{}, Hosts: []string{}}
	if a, err := netip.ParseAddr(host); err == nil {
		static.Addresses = append(static.Addresses, a)
	} else {
		static.Hosts = append(static.Hosts, host)
	}

	desired.add("k8s.StaticEndpointController",
		withSpec(k8s.NewEndpoint(k8s.ControlPlaneNamespaceName, k8s.ControlPlaneKubernetesEndpointsID), static))
	if v.Node != nil {
		desired.add("k8s.EndpointController", withSpec(k8s.NewEndpoint(k8s.ControlPlaneNamespaceName, k8s.ControlPlaneAPIServerEndpointsID),
			k8s.EndpointSpec{Addresses: v.controlPlaneAddrs(), Hosts: []string{}}))
	}

	prism := v.Running.K8sKubePrismConfig()
	if prism == nil {
		return
	}

	all := []k8s.KubePrismEndpoint{{Host: host, Port: 6443}}
	if v.Type.IsControlPlane() {
		all = append(all, k8s.KubePrismEndpoint{Host: "localhost", Port: 6443})
	}
	for _, a := range v.controlPlaneAddrs() {
		all = append(all, k8s.KubePrismEndpoint{Host: a.String(), Port: 6443})
	}

	desired.add("k8s.KubePrismEndpointsController", withSpec(k8s.NewKubePrismEndpoints(k8s.NamespaceName, k8s.KubePrismEndpointsID),
		k8s.KubePrismEndpointsSpec{Endpoints: all}))
	desired.add("k8s.KubePrismConfigController", withSpec(k8s.NewKubePrismConfig(k8s.NamespaceName, k8s.KubePrismConfigID),
		k8s.KubePrismConfigSpec{Host: "127.0.0.1", Port: prism.Port(), Endpoints: all}))
	desired.add("k8s.KubePrismController", withSpec(k8s.NewKubePrismStatuses(k8s.NamespaceName, k8s.KubePrismStatusesID),
		k8s.KubePrismStatusesSpec{Host: "127.0.0.1:7445", Healthy: v.Node != nil}))
}

// addNode adds the Node's status and the labels, taints and annotations that the config requests.
func (v View) addNode(desired *desiredResources) {
	if n := v.Node; n != nil && v.Nodename != "" {
		desired.add("k8s.NodeStatusController", withSpec(k8s.NewNodeStatus(k8s.NamespaceName, v.Nodename), k8s.NodeStatusSpec{
			Nodename: v.Nodename, NodeReady: n.Ready, Unschedulable: n.Unschedulable, Labels: n.Labels,
			Annotations: n.Annotations, PodCIDRs: nonNil(n.PodCIDRs),
		}))
	}

	c := v.Running.K8sNodeConfig()
	if c == nil {
		return
	}
	labels := map[string]string{}
	for key, value := range c.Labels() {
		labels[key] = value
	}

	if v.Type.IsControlPlane() {
		labels["node-role.kubernetes.io/control-plane"] = ""
	}
	for key, value := range labels {
		desired.add("k8s.NodeLabelSpecController", withSpec(k8s.NewNodeLabelSpec(key), k8s.NodeLabelSpecSpec{Key: key, Value: value}))
	}

	for key, taint := range c.Taints() {
		value, effect, found := strings.Cut(taint, ":")
		if !found {
			value, effect = "", taint
		}
		desired.add("k8s.NodeTaintSpecController", withSpec(k8s.NewNodeTaintSpec(key), k8s.NodeTaintSpecSpec{Key: key, Value: value, Effect: effect}))
	}

	for key, value := range c.Annotations() {
		desired.add("k8s.NodeAnnotationSpecController",
			withSpec(k8s.NewNodeAnnotationSpec(key), k8s.NodeAnnotationSpecSpec{Key: key, Value: value}))
	}
}

func (v View) addControlPlane(desired *desiredResources) {
	desired.add("k8s.RenderConfigsStaticPodController",
		withSpec(k8s.NewConfigStatus(k8s.ControlPlaneNamespaceName, k8s.ConfigStatusStaticPodID), k8s.ConfigStatusSpec{Ready: true, Version: "1111"}))
	desired.add("k8s.RenderSecretsStaticPodController",
		withSpec(k8s.NewSecretsStatus(k8s.ControlPlaneNamespaceName, k8s.StaticPodSecretsStaticPodID), k8s.SecretsStatusSpec{Ready: true, Version: strconv.Itoa(max(v.Credentials.Version, 1))}))
	if credentials := v.Credentials; credentials.ControllerManagerKubeconfig != "" {
		desired.add("secrets.KubernetesController", withSpec(secrets.NewKubernetes(), secrets.KubernetesCertsSpec{ControllerManagerKubeconfig: credentials.ControllerManagerKubeconfig}))
	}
	v.addComponentConfigs(desired)
	v.addManifests(desired)
	for _, p := range v.StaticPods {
		desired.add("k8s.ControlPlaneStaticPodController", withSpec(k8s.NewStaticPod(k8s.NamespaceName, p.Name), k8s.StaticPodSpec{Pod: p.manifest()}))
		if p.Running {
			desired.add("k8s.KubeletStaticPodController", withSpec(k8s.NewStaticPodStatus(k8s.NamespaceName, "kube-system/"+p.Name+"-"+v.Nodename),
				k8s.StaticPodStatusSpec{PodStatus: p.status(firstAddrOnly(v.globalAddrs()))}))
		}
	}
	if v.Node != nil {
		desired.add("k8s.ManifestApplyController", withSpec(k8s.NewManifestStatus(k8s.ControlPlaneNamespaceName), k8s.ManifestStatusSpec{ManifestsApplied: append([]string{
			"00-kubelet-bootstrapping-token", "01-csr-approver-role-binding", "01-csr-node-bootstrap", "01-csr-renewal-role-binding",
			"11-kube-config-in-cluster", "11-talos-node-rbac-template",
		}, v.AppliedManifests...)}))
	}
}

// addComponentConfigs adds the settings of the three static pods. A Kubernetes upgrade waits for their images to change.
func (v View) addComponentConfigs(desired *desiredResources) {
	noArgs := map[string]k8s.ArgValues{}
	volumes, env := []k8s.ExtraVolume{}, map[string]string{}
	resources := k8s.Resources{Requests: map[string]string{"cpu": "", "memory": ""}, Limits: map[string]string{}}
	pods, services := v.kubeSubnets()
	if c := v.Running.K8sAPIServerConfig(); c != nil {
		desired.add("k8s.ControlPlaneAPIServerController", withSpec(k8s.NewAPIServerConfig(k8s.APIServerConfigID), k8s.APIServerConfigSpec{
			Image: c.Image(), LocalPort: c.APIPort(), EtcdServers: []string{"https://127.0.0.1:2379"}, AdvertisedAddress: "$(POD_IP)",
			ControlPlaneEndpoint: v.clusterEndpoint(), ServiceCIDRs: services, ExtraArgs: noArgs, ExtraVolumes: volumes,
			EnvironmentVariables: env, Resources: resources,
		}))
	}

	if c := v.Running.K8sControllerManagerConfig(); c != nil {
		desired.add("k8s.ControlPlaneControllerManagerController", withSpec(k8s.NewControllerManagerConfig(k8s.ControllerManagerConfigID), k8s.ControllerManagerConfigSpec{
			Enabled: c.Enabled(), Image: c.Image(), PodCIDRs: pods, ServiceCIDRs: services,
			ExtraArgs: noArgs, ExtraVolumes: volumes, EnvironmentVariables: env, Resources: resources,
		}))
	}

	if c := v.Running.K8sSchedulerConfig(); c != nil {
		desired.add("k8s.ControlPlaneSchedulerController", withSpec(k8s.NewSchedulerConfig(k8s.SchedulerConfigID), k8s.SchedulerConfigSpec{
			Enabled: c.Enabled(), Image: c.Image(), ExtraArgs: noArgs, ExtraVolumes: volumes, EnvironmentVariables: env,
			Resources: resources, Config: map[string]any{},
		}))
	}
}

func (v View) clusterEndpoint() string {
	if c := v.Running.K8sClusterConfig(); c != nil && c.ClusterEndpoint() != nil {
		return c.ClusterEndpoint().String()
	}
	return ""
}

// manifest returns the static pod's manifest, without the fields that only the kubelet reads.
func (p StaticPod) manifest() map[string]any {
	_, version, _ := strings.Cut(p.Image, ":v")
	return map[string]any{
		"apiVersion": "v1", "kind": "Pod",
		"metadata": map[string]any{
			"name": p.Name, "namespace": "kube-system",
			"annotations": map[string]any{"talos.dev/config-version": "1", "talos.dev/secrets-version": strconv.Itoa(max(p.SecretsVersion, 1))},
			"labels": map[string]any{
				"app.kubernetes.io/component": "control-plane", "app.kubernetes.io/managed-by": "Talos",
				"app.kubernetes.io/name": p.Name, "app.kubernetes.io/version": version,
				"component": p.Name, "k8s-app": p.Name, "tier": "control-plane",
			},
		},
		"spec": map[string]any{
			"hostNetwork": true, "priority": 2000000000, "priorityClassName": "system-cluster-critical",
			"containers": []any{map[string]any{"name": p.Name, "image": p.Image}},
		},
		"status": map[string]any{},
	}
}

// status returns the pod's status as the kubelet reports it.
func (p StaticPod) status(addresses []netip.Addr) map[string]any {
	since := p.Since.UTC().Format(time.RFC3339)
	ready := "False"
	if p.Healthy {
		ready = "True"
	}

	condition := func(kind, status string) any {
		return map[string]any{"type": kind, "status": status, "lastProbeTime": nil, "lastTransitionTime": since}
	}
	state := map[string]any{"running": map[string]any{"startedAt": since}}
	if reason, message, waits := strings.Cut(p.WaitReason, ": "); waits {
		state = map[string]any{"waiting": map[string]any{"reason": reason, "message": message}}
	}
	s := map[string]any{
		"phase": "Running", "qosClass": "Burstable", "startTime": since,
		"conditions": []any{
			condition("PodReadyToStartContainers", "True"), condition("Initialized", "True"), condition("Ready", ready),
			condition("ContainersReady", ready), condition("PodScheduled", "True"),
		},
		"containerStatuses": []any{map[string]any{
			"name": p.Name, "image": p.Image, "ready": p.Healthy, "started": true, "restartCount": 0,
			"lastState": map[string]any{}, "state": state,
		}},
	}
	for _, a := range addresses {
		ip := a.String()
		s["hostIP"], s["podIP"] = ip, ip
		s["hostIPs"], s["podIPs"] = []any{map[string]any{"ip": ip}}, []any{map[string]any{"ip": ip}}
	}

	return s
}
