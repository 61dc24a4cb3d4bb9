package kube_test

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestWhatAKubeletMayWriteToItsNode(t *testing.T) {
	label := func(key, value string) string { return `{"metadata":{"labels":{"` + key + `":` + value + `}}}` }
	onSimulatorAndReal(t, func(l *lab) {
		const name = "restricted-1"
		nodes := l.clientset("system:node:"+name, "system:nodes").CoreV1().Nodes()
		check := func(what, refusal string, err error) {
			l.Helper()
			if refusal == "" && err != nil || refusal != "" && (!apierrors.IsForbidden(err) || !strings.Contains(err.Error(), refusal)) {
				l.Errorf("%s: got %v, want the refusal %q", what, err, refusal)
			}
		}
		register := func(name, label string) error {
			_, err := nodes.Create(l.Context(), &corev1.Node{
				ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{label: ""}},
				Spec:       corev1.NodeSpec{Taints: []corev1.Taint{{Key: fleet.StartupTaint.Key, Effect: corev1.TaintEffectNoSchedule}}},
			}, metav1.CreateOptions{})
			return err
		}
		check("register another node", `not allowed to modify node "restricted-2"`, register("restricted-2", "rack"))
		check("register with a role", "not allowed to set the following labels: node-role.kubernetes.io/db", register(name, "node-role.kubernetes.io/db"))
		check("register with a taint", "", register(name, "rack"))
		check("an admin's label", "", l.mergePatch(name, label("node-role.kubernetes.io/web", `""`)))

		const labels, taints = "not allowed to modify labels", "not allowed to modify taints"
		for patch, refusal := range map[string]string{
			label("rack", `"a"`):                                        "",
			label("kubernetes.io", `"a"`):                               "",
			label("notkubernetes.io/a", `"a"`):                          "",
			label("topology.kubernetes.io/zone", `"a"`):                 "",
			label("failure-domain.beta.kubernetes.io/region", `"a"`):    "",
			label("node.kubernetes.io/pool", `"a"`):                     "",
			label("my.kubelet.kubernetes.io/pool", `"a"`):               "",
			label("node-role.kubernetes.io/web", `""`):                  "",
			label("node-role.kubernetes.io/web", `"a"`):                 labels,
			label("node-role.kubernetes.io/web", `null`):                labels,
			label("node-role.kubernetes.io/db", `""`):                   labels,
			label("topology.kubernetes.io/rack", `"a"`):                 labels,
			label("node-restriction.kubernetes.io/a", `"a"`):            labels,
			label("kubernetes.io/role", `"a"`):                          labels,
			label("sigs.k8s.io/a", `"a"`):                               labels,
			`{"metadata":{"annotations":{"kubernetes.io/a":"b"}}}`:      "",
			`{"spec":{"unschedulable":true}}`:                           "",
			`{"spec":{"taints":null}}`:                                  taints,
			`{"spec":{"taints":[{"key":"gpu","effect":"NoSchedule"}]}}`: taints,
		} {
			_, err := nodes.Patch(l.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
			check(patch, refusal, err)
		}

		rule := fleet.Taint{Key: "pool", Value: "db", Effect: fleet.NoSchedule}
		check("replace the startup taint", "", l.ApplyRules(l.Context(), name, nil, []fleet.Taint{rule}))
		n, err := l.Node(l.Context(), name)
		if err != nil || !slices.Contains(n.Taints, rule) || slices.Contains(n.Taints, fleet.StartupTaint) {
			l.Errorf("the taints are %v: %v", n.Taints, err)
		}
	})
}
