package talosnode_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
)

// runningControlPlane returns a node whose components all run, and its config.
func runningControlPlane(l *lab) (*client.Client, []byte) {
	m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
	l.bootstrap(c, &machine.BootstrapRequest{})
	l.eventually("all parts to run", func(ctx context.Context) bool { return componentFailures(ctx, c) == "" })
	return c, l.controlPlaneConfig(m)
}

func applyNow(l *lab, c *client.Client, config []byte) {
	l.t.Helper()
	if _, err := l.applyWithMode(c, config, "NO_REBOOT", false); err != nil {
		l.t.Fatal(err)
	}
}

func TestAConfigThatTalosCannotDecodeShowsOnlyAfterTheNextBoot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		c, good := runningControlPlane(l)

		for _, tc := range []struct{ patch, want string }{
			{"machine: {kubelet: {extraConfig: {allowedUnsafeSysctl: [net.core.somaxconn]}}}", "no kubelet"},
			{`machine: {kubelet: {extraConfig: {maxPods: "250"}}}`, "no kubelet"},
			{`machine: {kubelet: {extraConfig: {defaultPodSysctls: {}}}}`, "no kubelet"},
			{`cluster: {scheduler: {config: {parallelism: "8"}}}`, "no static pods"},
		} {
			applyNow(l, c, withPatch(t, good, tc.patch))
			time.Sleep(l.world.RealDuration(time.Minute))
			if got := componentFailures(t.Context(), c); got != "" {
				t.Errorf("%s: before the reboot the node reports %q", tc.patch, got)
			}

			if err := c.Reboot(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(l.world.RealDuration(10 * time.Minute))
			if got := componentFailures(t.Context(), c); !strings.Contains(got, tc.want) {
				t.Errorf("%s: after the reboot the node reports %q, want %q", tc.patch, got, tc.want)
			}
			applyNow(l, c, good)
			l.eventually("all parts to run again after "+tc.patch, func(ctx context.Context) bool { return componentFailures(ctx, c) == "" })
		}
	})
}

func TestKubeletAndSchedulerExitOnInvalidSettings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.14.1")
		c, good := runningControlPlane(l)
		const kubelet, scheduler = "apiVersion: v1alpha1\nkind: KubeletConfig\n", "apiVersion: v1alpha1\nkind: KubeSchedulerConfig\n"

		for _, tc := range []struct{ patch, want string }{
			{kubelet + "config: {evictionSoft: {memory.available: 500Mi}}", "grace period must be specified for the soft eviction threshold memory.available"},
			{kubelet + "config: {evictionSoft: {memory.available: 500Mi}}\nextraArgs: {eviction-soft-grace-period: memory.available=1m}", ""},
			{kubelet + "config: {evictionHard: {memory.availble: 500Mi}}", "unsupported eviction signal memory.availble"},
			{kubelet + "config: {imageGCHighThresholdPercent: 70}", "80 must be less than imageGCHighThresholdPercent"},
			{kubelet + "config: {shutdownGracePeriod: 5s}", "shutdownGracePeriodCriticalPods {10s} must be <= shutdownGracePeriod {5s}"},
			{kubelet + "config: {kubeReserved: {memory: 1GB}}", "--kube-reserved value failed to parse"},
			{kubelet + "config: {cpuManagerPolicy: static, systemReserved: {memory: 1Gi}}", "unable to determine reserved CPU"},
			{kubelet + "config: {cpuManagerPolicy: static}", ""},
			{kubelet + "config: {maxPods: -1, defaultPodSysctls: {}}", "must not be a negative number"},
			{scheduler + "config: {percentageOfNodeToScore: 50}", "container=kube-scheduler"},
			{scheduler + "config: {profiles: [{pluginConfig: [{name: NodeResourcesFit, args: {scoring: {}}}]}]}", "container=kube-scheduler"},
			{scheduler + "image: registry.k8s.io/kube-scheduler:v1.37.0\nconfig: {profiles: [{plugins: {podGroupPostFilter: {}}}]}", ""},
		} {
			applyNow(l, c, withPatch(t, good, tc.patch))
			time.Sleep(l.world.RealDuration(time.Minute))
			if got := componentFailures(t.Context(), c); !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
				t.Errorf("%s: the node reports %q, want %q", tc.patch, got, tc.want)
			}
			applyNow(l, c, good)
			l.eventually("all parts to run again after "+tc.patch, func(ctx context.Context) bool { return componentFailures(ctx, c) == "" })
		}
	})
}
