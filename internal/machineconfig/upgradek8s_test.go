package machineconfig

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/siderolabs/go-kubernetes/kubernetes/upgrade"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// notRemoved lists names that go-kubernetes v0.2.41 reports as removed in a minor version whose sources still contain them.
var notRemoved = map[int][]string{
	26: {"master-service-namespace"},         // removed in 1.27
	32: {"AllowServiceLBStatusOnNonLB"},      // locked in 1.32, removed in 1.35
	35: {"UserNamespacesHostNetworkSupport"}, // added in 1.35
	37: {"DeclarativeValidationTakeover"},    // locked in 1.37
}

// talosctl upgrade-k8s takes its lists from siderolabs/go-kubernetes. They are unexported, so the test passes it every name of
// every minor version.
func TestWhatTalosctlRefusesToUpgradeIsRefused(t *testing.T) {
	refused := 0
	for minor := 25; isKnownMinor(minor); minor++ {
		removed := removedByTalosctl(t, minor)
		var taken []string
		check := func(items []upgrade.ComponentItem, args func(name string) map[string][]string) {
			for _, item := range items {
				p := kubeComponent{name: item.Component, minor: minor, extraArgs: args(item.Value)}
				if slices.ContainsFunc(p.problems(""), func(found problem) bool { return strings.Contains(found.text.String(), "removed in") }) {
					refused++
				} else {
					taken = append(taken, item.Value)
				}
			}
		}
		check(removed.CLIFlags, func(name string) map[string][]string { return map[string][]string{name: {"x"}} })
		check(removed.FeatureGates, func(name string) map[string][]string { return map[string][]string{"feature-gates": {name + "=true"}} })
		check(removed.AdmissionFlags, func(name string) map[string][]string { return map[string][]string{"enable-admission-plugins": {name}} })

		slices.Sort(taken)
		if taken = slices.Compact(taken); !slices.Equal(taken, notRemoved[minor]) {
			t.Errorf("v1.%d: only talosctl refuses %q, want %q", minor, taken, notRemoved[minor])
		}
	}
	if refused < 200 {
		t.Errorf("both refuse only %d names: did talosctl get the arguments?", refused)
	}
}

// removedByTalosctl runs talosctl's upgrade checks for a minor version against a control plane that sets every flag, gate and plugin.
func removedByTalosctl(t *testing.T, minor int) upgrade.ComponentRemovedItemsError {
	t.Helper()
	all := func(kind string) []string { return slices.Collect(maps.Keys(kubeNames()[kind])) }
	command := func(part string) []string {
		args := []string{"--feature-gates=" + strings.Join(all(gateKind), "=true,") + "=true", "--enable-admission-plugins=" + strings.Join(all(pluginKind), ",")}
		for _, flag := range all(part) {
			args = append(args, "--"+flag+"=x")
		}
		return args
	}

	kubelet := k8s.NewKubeletSpec(k8s.NamespaceName, k8s.KubeletID)
	kubelet.TypedSpec().Args = command(fleet.Kubelet)
	resources := []resource.Resource{kubelet}
	for _, part := range []string{fleet.APIServer, fleet.ControllerManager, fleet.Scheduler} {
		pod := k8s.NewStaticPod(k8s.NamespaceName, part)
		pod.TypedSpec().Pod = map[string]any{"spec": map[string]any{"containers": []any{map[string]any{"command": command(part)}}}}
		resources = append(resources, pod)
	}
	node := state.WrapCore(namespaced.NewState(inmem.Build))
	for _, r := range resources {
		if err := node.Create(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}

	path, err := upgrade.NewPath(fmt.Sprintf("1.%d.0", minor-1), fmt.Sprintf("1.%d.0", minor))
	if err != nil {
		t.Fatal(err)
	}
	provider := func(context.Context, string) (state.State, error) { return node, nil }
	checks, err := upgrade.NewChecksWithStateProvider(path, provider, nil, []string{"node"}, nil, func(string, ...any) {})
	if err != nil {
		t.Fatal(err)
	}
	err = checks.Run(t.Context())
	removed, ok := errors.AsType[upgrade.ComponentRemovedItemsError](err)
	if err != nil && !ok {
		t.Fatal(err)
	}

	// talosctl does not check the kubelet's gates, which are the same as the scheduler's.
	for _, gate := range removed.FeatureGates {
		if gate.Component == fleet.Scheduler {
			removed.FeatureGates = append(removed.FeatureGates, upgrade.ComponentItem{Component: fleet.Kubelet, Value: gate.Value})
		}
	}
	return removed
}
