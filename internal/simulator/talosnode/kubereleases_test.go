package talosnode_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestKubernetesComponentsCrashOnUnknownFlagsAndGates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		good := l.controlPlaneConfig(m)
		apply := func(config []byte) {
			if _, err := l.applyWithMode(c, config, "NO_REBOOT", false); err != nil {
				t.Fatal(err)
			}
		}
		l.bootstrap(c, &machine.BootstrapRequest{})
		l.eventually("all parts to run", func(ctx context.Context) bool { return componentFailures(ctx, c) == "" })

		for _, tc := range []struct{ patch, want string }{
			{"cluster: {apiServer: {extraArgs: {feature-gates: CSIMigration=true}}}", "CrashLoopBackOff container=kube-apiserver"},
			{"cluster: {apiServer: {extraArgs: {enable-admission-plugins: PodSecurityPolicy}}}", "CrashLoopBackOff container=kube-apiserver"},
			{"cluster: {controllerManager: {extraArgs: {pod-eviction-timeout: 1m}}}", "CrashLoopBackOff container=kube-controller-manager"},
			{"cluster: {scheduler: {extraArgs: {feature-gates: AnyVolumeDataSource=false}}}", "CrashLoopBackOff container=kube-scheduler"},
			{"machine: {kubelet: {extraArgs: {pod-infra-container-image: pause}}}", "failed to parse kubelet flag: unknown flag: --pod-infra-container-image"},
			{"machine: {kubelet: {extraConfig: {featureGates: {CSIMigration: true}}}}", "unrecognized feature gate: CSIMigration"},
		} {
			apply(withPatch(t, good, tc.patch))
			time.Sleep(l.world.RealDuration(3 * time.Minute))
			got := componentFailures(t.Context(), c)
			for _, word := range strings.Fields(tc.want) {
				if !strings.Contains(got, word) {
					t.Errorf("%s: the node reports %q, want %q", tc.patch, got, tc.want)
					break
				}
			}
			apply(good)
			l.eventually("all parts to run again after "+tc.patch, func(ctx context.Context) bool { return componentFailures(ctx, c) == "" })
		}
	})
}

func withPatch(t *testing.T, config []byte, text string) []byte {
	t.Helper()
	patch, err := configpatcher.LoadPatch([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	out, err := configpatcher.Apply(configpatcher.WithBytes(config), []configpatcher.Patch{patch})
	if err != nil {
		t.Fatal(err)
	}
	data, err := out.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// componentFailures describes a control plane's kubelet and static pods that are not running, or returns "".
func componentFailures(ctx context.Context, c *client.Client) string {
	kubelet, err := c.ServiceInfo(ctx, "kubelet")
	if err != nil || len(kubelet) == 0 {
		return "no kubelet"
	}
	if !kubelet[0].Service.GetHealth().GetHealthy() {
		events := kubelet[0].Service.GetEvents().GetEvents()
		return fmt.Sprint(events[max(0, len(events)-3):])
	}

	pods, err := safe.StateList[*k8s.StaticPodStatus](ctx, c.COSI, resource.NewMetadata(k8s.NamespaceName, k8s.StaticPodStatusType, "", resource.VersionUndefined))
	if err != nil || pods.Len() < 3 {
		return "no static pods"
	}
	var down []string
	for pod := range pods.All() {
		if status := fmt.Sprint(pod.TypedSpec().PodStatus["containerStatuses"]); !strings.Contains(status, "ready:true") {
			down = append(down, status)
		}
	}
	return strings.Join(down, "\n")
}

func TestEtcdStaysDownWithAFlagThatItsVersionLacks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.14.1")
		_, c := l.startConfiguredMachine(2, func(m *world.Machine) []byte {
			return withPatch(t, l.controlPlaneConfig(m), "cluster: {etcd: {extraArgs: {experimental-compaction-batch-limit: '9'}}}")
		})
		l.bootstrap(c, &machine.BootstrapRequest{})
		time.Sleep(l.world.RealDuration(3 * time.Minute))
		etcd, err := c.ServiceInfo(t.Context(), "etcd")
		if err != nil || etcd[0].Service.GetHealth().GetHealthy() {
			t.Errorf("etcd is %v, %v", etcd, err)
		}
	})
}
