package kube_test

import (
	"maps"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestANodeFollowsRulesAndLosesOnlyWhatTheyPutThere(t *testing.T) {
	t.Parallel()
	onSimulatorAndReal(t, func(l *lab) {
		const node = "follows-1"
		l.addNode(node, func(n *corev1.Node) {
			n.Labels["theirs"], n.Labels["both"], n.Labels["talos"] = "1", "1", "1"
			n.Annotations = map[string]string{"talos.dev/owned-labels": `["talos"]`, "talos.dev/owned-taints": `["talos"]`}
			n.Spec.Taints = append(n.Spec.Taints, corev1.Taint{Key: "theirs", Effect: corev1.TaintEffectNoSchedule}, corev1.Taint{Key: "talos", Effect: corev1.TaintEffectNoSchedule})
		})
		follow := func(labels map[string]string, taints ...fleet.Taint) {
			l.Helper()
			if err := l.ApplyRules(l.Context(), node, labels, taints); err != nil {
				l.Fatal(err)
			}
			n, err := l.Node(l.Context(), node)
			if err != nil || !n.RulesApplied(labels, taints) {
				l.Errorf("it does not follow %v and %v: %+v, %v", labels, taints, n, err)
			}
			before := l.rawNode(node).ResourceVersion
			if err := l.ApplyRules(l.Context(), node, labels, taints); err != nil || l.rawNode(node).ResourceVersion != before {
				l.Errorf("what it has is written again: %v", err)
			}
		}
		is := func(when string, labels map[string]string, taints ...string) {
			l.Helper()
			n := l.rawNode(node)
			has := maps.Clone(n.Labels)
			maps.DeleteFunc(has, func(key, _ string) bool {
				return !slices.Contains([]string{"theirs", "both", "talos", "tier", "zone"}, key)
			})
			var tainted []string
			for _, t := range n.Spec.Taints {
				if !slices.Contains([]string{corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable}, t.Key) {
					tainted = append(tainted, t.Key+"="+t.Value)
				}
			}
			slices.Sort(tainted)
			if !maps.Equal(has, labels) || !slices.Equal(tainted, taints) {
				l.Errorf("%s: it has %v and %v, want %v and %v", when, has, tainted, labels, taints)
			}
		}
		taint := func(key, value string) fleet.Taint {
			return fleet.Taint{Key: key, Value: value, Effect: fleet.NoSchedule}
		}

		follow(map[string]string{"tier": "web", "zone": "a", "both": "1", "talos": "2"}, taint("tier", "web"), taint("theirs", ""), taint("talos", "2"))
		is("Talos keeps its own", map[string]string{"theirs": "1", "both": "1", "talos": "1", "tier": "web", "zone": "a"}, "talos=", "theirs=", "tier=web")
		follow(map[string]string{"tier": "db"}, taint("tier", "db"))
		is("another rule", map[string]string{"theirs": "1", "both": "1", "talos": "1", "tier": "db"}, "talos=", "theirs=", "tier=db")
		if n, err := l.Node(l.Context(), node); err != nil || n.NonRuleLabels()["tier"] != "" || n.NonRuleLabels()["theirs"] != "1" {
			l.Errorf("its own labels are %v, %v", n.NonRuleLabels(), err)
		}
		if _, err := l.admin.CoreV1().Nodes().Patch(l.Context(), node, types.MergePatchType, []byte(`{"metadata": {"labels": {"tier": "mine"}}}`), metav1.PatchOptions{}); err != nil {
			l.Fatal(err)
		}
		follow(nil)
		is("no rule, and somebody has changed the label since", map[string]string{"theirs": "1", "both": "1", "talos": "1", "tier": "mine"}, "talos=", "theirs=")
		if text, exists := l.rawNode(node).Annotations["talos-manager/rules"]; exists {
			l.Errorf("it still says %s", text)
		}

		if l.real == nil { // only the real API tracks who set a label
			return
		}
		if err := l.SetLabels(l.Context(), node, map[string]string{"zone": "b"}); err != nil { // as the previous release did
			l.Fatal(err)
		}
		follow(map[string]string{"zone": "b"})
		follow(nil)
		is("what a release before had put there", map[string]string{"theirs": "1", "both": "1", "talos": "1", "tier": "mine"}, "talos=", "theirs=")
	})
}

// A pool member that is adopted after a restore is outside its pool until the pool resumes.
func TestADisownedTaintReturnsToItsRule(t *testing.T) {
	t.Parallel()
	onSimulatorAndReal(t, func(l *lab) {
		const node = "disowned-1"
		taint := fleet.Taint{Key: "pool", Effect: fleet.NoSchedule}
		l.addNode(node, nil)
		apply := func(wantTaint bool, taints ...fleet.Taint) {
			l.Helper()
			err := l.ApplyRules(l.Context(), node, nil, taints)
			if n, _ := l.Node(l.Context(), node); err != nil || slices.Contains(n.Taints, taint) != wantTaint {
				l.Fatalf("the node has the taints %v: %v", n.Taints, err)
			}
		}
		apply(true, taint)
		if err := l.DisownExcept(l.Context(), node, nil, nil); err != nil {
			l.Fatal(err)
		}
		apply(true)
		apply(true, taint)
		apply(false)
	})
}
