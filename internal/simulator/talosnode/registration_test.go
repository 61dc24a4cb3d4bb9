package talosnode_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestTheTaintsThatAWorkerJoinsWith(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		why, talos, patch string
		taints            []string
		labelled          bool
	}{
		{"before 1.14, taints of the config block its labels", "v1.13.9", "machine: {nodeLabels: {rack: a}, nodeTaints: {pool: 'db:NoSchedule'}}", nil, false},
		{
			"the kubelet's config", "v1.13.9",
			"machine: {nodeLabels: {rack: a}, kubelet: {extraConfig: {registerWithTaints: [{key: pool, value: db, effect: NoSchedule}]}}}",
			[]string{"pool=db:NoSchedule"},
			true,
		},
		{
			"the kubelet's flags", "v1.13.9", "machine: {kubelet: {extraArgs: {node-labels: rack=a, register-with-taints: 'pool=db:NoSchedule,gpu:NoExecute'}}}",
			[]string{"pool=db:NoSchedule", "gpu:NoExecute"},
			true,
		},
		{
			"since 1.14, it joins with taints of the config", "v1.14.1", "apiVersion: v1alpha1\nkind: KubeNodeConfig\nlabels: {rack: a}\ntaints: {pool: 'db:NoSchedule'}",
			[]string{"pool=db:NoSchedule"},
			true,
		},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, c.talos)
				_, plane := l.startConfiguredMachine(2, l.controlPlaneConfig)
				l.bootstrap(plane, &machine.BootstrapRequest{})
				_, worker := l.startConfiguredMachine(3, func(m *world.Machine) []byte { return l.patchConfig(l.workerConfig(m), c.patch) })
				l.eventually("a healthy worker", func(ctx context.Context) bool { return machineStage(ctx, worker) == "running true" })
				time.Sleep(l.world.RealDuration(time.Minute))

				workers, err := l.clientset(plane).CoreV1().Nodes().List(t.Context(), metav1.ListOptions{LabelSelector: "!node-role.kubernetes.io/control-plane"})
				if err != nil || len(workers.Items) != 1 {
					t.Fatalf("the workers are %v, %v", workers, err)
				}
				n := workers.Items[0]
				var taints []string
				for _, taint := range n.Spec.Taints {
					taints = append(taints, taint.ToString())
				}
				if !slices.Equal(taints, c.taints) || (n.Labels["rack"] == "a") != c.labelled {
					t.Errorf("it has the taints %q and the labels %v", taints, n.Labels)
				}
			})
		})
	}
}
