package machineconfig

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The rules for feature gates follow featuregate/feature_gate.go and compatibility/registry.go in k8s.io/component-base.

// gateProblems checks the feature gates in a component's config file and flags. Flags take precedence.
func (c *kubeComponent) gateProblems(flags map[string][]string) []problem {
	given, out := c.parseGates(flags["feature-gates"])
	gates := map[string]bool{}
	for name, value := range c.fileGates {
		on, ok := value.(bool)
		if ok || value == nil {
			gates[name] = on
		} else if c.name == fleet.Proxy { // for the kubelet, Talos itself fails to decode this
			out = append(out, c.nonBooleanGateProblem(name))
		}
	}
	if !c.ignoresGateFlag {
		maps.Copy(gates, given)
	}

	emulated, versionProblems := c.emulatedMinor(flags["emulated-version"])
	out = append(out, versionProblems...)
	for name, on := range gates {
		if reason, hint := c.checkGate(name, on, emulated); reason != "" {
			out = append(out, c.newProblem(fleet.Messagef("feature gate %s", name), reason, hint))
		}
	}
	// Emulated and compatibility versions change defaults in ways that the table does not record.
	if len(out) > 0 || len(gates) == 0 || emulated != c.minor || flags["min-compatibility-version"] != nil {
		return out
	}
	return c.dependencyProblems(gates)
}

// parseGates parses the values of --feature-gates. Components that support --emulated-version accept the prefix "kube:" on a gate.
func (c *kubeComponent) parseGates(values []string) (gates map[string]bool, out []problem) {
	gates = map[string]bool{}
	prefixed, plain, takesPrefix := false, false, c.hasFlag("emulated-version")
	for _, item := range splitListFlag(values) {
		if item == "" || strings.TrimSpace(item) == "" && (takesPrefix || c.name == fleet.APIServer) {
			continue
		}
		name, value, _ := strings.Cut(item, "=")
		name = strings.TrimSpace(name)
		prefix, bare, found := strings.Cut(name, ":")
		switch prefix = strings.TrimSpace(prefix); {
		case !found:
			plain = true
		case takesPrefix && (prefix == "kube" || prefix == ""):
			name, prefixed, plain = strings.TrimSpace(bare), prefixed || prefix != "", plain || prefix == ""
		case prefix == "kube":
			out = append(out, c.newProblem(fleet.Messagef("feature gate %s", name),
				"component prefixes are not supported here", fleet.Messagef("use %s", bare)))
			continue
		case takesPrefix:
			out = append(out, c.newProblem(fleet.Messagef("feature gate %s", name), "the only component is kube", "set each gate as NAME=true or NAME=false"))
			continue
		}

		if on, err := strconv.ParseBool(strings.TrimSpace(value)); err == nil {
			gates[name] = on
		} else {
			out = append(out, c.nonBooleanGateProblem(name))
		}
	}
	if prefixed && plain {
		out = append(out, c.newProblem("argument feature-gates", "only some of its gates begin with kube:", "remove all kube: prefixes"))
	}
	return gates, out
}

func (c *kubeComponent) nonBooleanGateProblem(name string) problem {
	return c.newProblem(fleet.Messagef("feature gate %s", cmp.Or(name, "without a name")), "its value is neither true nor false",
		"use comma-separated NAME=true or NAME=false in feature-gates; in featureGates, NAME: true or NAME: false")
}

// emulatedMinor returns the minor version whose gates apply. A component can emulate up to three earlier minor versions, but
// none before 1.31.
func (c *kubeComponent) emulatedMinor(values []string) (int, []problem) {
	items := splitListFlag(values)
	if len(items) == 0 {
		return c.minor, nil
	}
	oldest := max(31, c.minor-3)
	v, err := fleet.ParseVersion(strings.TrimPrefix(strings.ReplaceAll(items[0], " ", ""), "kube="))
	if minor := int(v.Minor); err == nil && len(items) == 1 && v.Major == 1 && v.Patch == 0 && oldest <= minor && minor <= c.minor {
		return minor, nil
	}
	reason := fleet.Messagef("Kubernetes v1.%d emulates one version from 1.%d to 1.%d", c.minor, oldest, c.minor)
	return c.minor, []problem{c.newProblem("argument emulated-version", reason, "use one of these versions, in quotes, or remove it")}
}

// checkGate returns why the component rejects this value of a gate and how to fix it, or empty strings.
func (c *kubeComponent) checkGate(name string, on bool, emulated int) (reason, hint fleet.Message) {
	table := kubeNames()[gateKind]
	if !table.has(name, c.minor) {
		return table.explainMissing(name, kubernetesV1, c.minor)
	}
	spec, existed := table.lookup(name, emulated)
	switch first := table[name][0]; {
	case !existed && first.stage == "alpha": // a gate that starts at a later stage may be backdated
		return fleet.Messagef("it requires Kubernetes v1.%d, which is later than emulated-version", first.first),
			"remove it, or emulate a later version"
	case spec.locked && spec.enabled != on:
		since := table[name][slices.IndexFunc(table[name], func(l nameSpec) bool { return l.locked })].first
		return fleet.Messagef("it is locked to %t in Kubernetes v1.%d and later", spec.enabled, since), "remove it: the feature can no longer be toggled"
	}
	return "", ""
}

// dependencyProblems reports enabled gates that depend on a disabled gate.
func (c *kubeComponent) dependencyProblems(gates map[string]bool) (out []problem) {
	table := kubeNames()[gateKind]
	isOn := func(name string) bool {
		if on, ok := gates[name]; ok {
			return on
		}
		spec, _ := table.lookup(name, c.minor)
		if on, ok := gates[stageGates[spec.stage]]; ok {
			return on
		}
		return spec.enabled
	}
	for name := range table {
		spec, _ := table.lookup(name, c.minor)
		for _, needed := range spec.dependsOn {
			if isOn(name) && !isOn(needed) {
				reason := fleet.Messagef("it is enabled, but in Kubernetes v1.%d it requires %s, which is disabled", c.minor, needed)
				out = append(out, c.newProblem(fleet.Messagef("feature gate %s", name), reason, fleet.Messagef("set %s to true, or %s to false", needed, name)))
			}
		}
	}
	return out
}

// stageGates maps a stage to the gate that switches all gates of that stage, except those set by name.
var stageGates = map[string]string{"alpha": "AllAlpha", "beta": "AllBeta"}
