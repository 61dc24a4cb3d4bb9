package machineconfig

import (
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/labels"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// On a worker, Talos sends labels, annotations and taints in one request with the kubelet's credentials (syncOnce in
// node_apply.go of its controllers). Kubernetes rejects the whole request if it changes a taint or sets a reserved label
// (NodeRestriction).

// registersTaintsSince is the first Talos version whose kubelet registers with the taints in its machine config
// (kubelet_config.go of its controllers).
const registersTaintsSince = "v1.14"

const blockedUpdateNote fleet.Message = "Talos then sets none of its labels and annotations"

// workerWarnings reports labels and taints that a worker may not set on itself.
func (n *Node) workerWarnings(c config.Provider, talos string) (out []problem) {
	node := c.K8sNodeConfig()
	if c.Machine().Type().IsControlPlane() || node == nil || node.SkipNodeRegistration() {
		return nil
	}
	for _, label := range slices.Sorted(maps.Keys(node.Labels())) {
		if !kubeletCanSetLabel(label) {
			out = append(out, problem{
				fleet.Messagef("a worker cannot self-assign the label %s: %s", label, blockedUpdateNote),
				fleet.Messagef("remove it and set it with a rule: %s%s", labelRuleCommand(label), node.Labels()[label]),
			})
		}
	}
	return append(out, n.taintWarnings(c, talos)...)
}

func (n *Node) taintWarnings(c config.Provider, talos string) (out []problem) {
	wanted, registered := configuredTaints(c), registeredTaints(c, talos)
	current, subject := registered, fleet.Messagef("before Talos %s, a worker", registersTaintsSince)
	if n.Joined {
		current, subject = nil, "a worker that has joined"
	}
	if n.Observed != nil {
		current = n.Observed.Taints
	}

	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		if current[key] != wanted[key] {
			out = append(out, problem{
				fleet.Messagef("%s cannot self-assign the taint %s: it is never set, and %s", subject, key, blockedUpdateNote),
				fleet.Messagef("remove it and set it with a rule: talos-manager rule create --match NAME --taint %s", formatTaint(key, wanted[key])),
			})
		}
	}
	if !n.Joined {
		return out
	}
	for _, key := range slices.Sorted(maps.Keys(current)) {
		if _, isWanted := wanted[key]; !isWanted {
			out = append(out, problem{
				fleet.Messagef("%s cannot remove its own taint %s: it stays, and %s", subject, key, blockedUpdateNote),
				fleet.Messagef("remove it after the apply: kubectl taint node NAME %s-", key),
			})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(registered)) {
		if _, covered := wanted[key]; !covered && n.Observed != nil && !slices.Contains(n.Observed.JoinTaints, key) {
			out = append(out, problem{
				fleet.Messagef("the kubelet sets the taint %s only when it registers, and this worker has already joined", key),
				fleet.Messagef("set it with a rule: talos-manager rule create --match NAME --taint %s", formatTaint(key, registered[key])),
			})
		}
	}
	return out
}

// configuredTaints returns the taints that Talos maintains on the node, as a map from key to "value:Effect".
func configuredTaints(c config.Provider) map[string]string {
	all := map[string]string{}
	if node := c.K8sNodeConfig(); node != nil {
		for key, text := range node.Taints() {
			value, effect := labels.ParseTaint(text)
			all[key] = value + ":" + effect
		}
	}
	return all
}

// registeredTaints returns the taints with which the kubelet registers a new node. The command-line argument overrides its config file.
func registeredTaints(c config.Provider, talos string) map[string]string {
	all, kubelet := map[string]string{}, c.K8sKubeletConfig()
	if kubelet == nil {
		return all
	}
	if values := kubelet.ExtraArgs()["register-with-taints"]; len(values) > 0 {
		for taint := range strings.SplitSeq(values[len(values)-1], ",") {
			pair, effect, _ := strings.Cut(strings.TrimSpace(taint), ":")
			key, value, _ := strings.Cut(pair, "=")
			all[key] = value + ":" + effect
		}
		return all
	}

	if !fleet.IsNewerMinor(registersTaintsSince, talos) {
		all = configuredTaints(c)
	}
	list, _ := kubelet.ExtraConfig()["registerWithTaints"].([]any)
	for _, item := range list {
		taint, _ := item.(map[string]any)
		key, _ := taint["key"].(string)
		value, _ := taint["value"].(string)
		effect, _ := taint["effect"].(string)
		all[key] = value + ":" + effect
	}
	return all
}

// formatTaint formats a taint in kubectl's syntax.
func formatTaint(key, valueAndEffect string) string {
	if strings.HasPrefix(valueAndEffect, ":") {
		return key + valueAndEffect
	}
	return key + "=" + valueAndEffect
}
