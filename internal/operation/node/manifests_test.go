package node_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// applyInlineManifest replaces the manifest "app", and starts an apply.
func applyInlineManifest(t *testing.T, l *operationtest.Lab, objects ...string) fleet.Operation {
	t.Helper()
	setInlineManifest(t, l, objects...)
	return l.Start(t, verb.Apply, "control-plane-1", `{"yes": true}`)
}

func setInlineManifest(t *testing.T, l *operationtest.Lab, objects ...string) {
	t.Helper()
	const document = "apiVersion: v1alpha1\nkind: KubeInlineManifestConfig\nname: app\nmanifest: %q\n"
	l.SetPatch(t, "app", fmt.Sprintf(document, strings.Join(objects, "\n---\n")))
}

func configMapManifest(name, value string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}, data: {a: %s}}", name, value)
}

// wantConfigMaps checks the ConfigMaps that Talos owns in the default namespace.
func wantConfigMaps(t *testing.T, l *operationtest.Lab, want string) {
	t.Helper()
	list, err := l.Clientset(t).Core.ConfigMaps("default").List(t.Context(), metav1.ListOptions{})
	var got []string
	for _, m := range list.Items {
		if m.Annotations["config.k8s.io/owning-inventory"] != "" {
			got = append(got, m.Name+"="+m.Data["a"])
		}
	}
	if err != nil || strings.Join(got, " ") != want {
		t.Errorf("the ConfigMaps are %v, want %s; %v", got, want, err)
	}
}

// The steps follow a recording of real nodes.
func TestInlineManifestsAreSyncedWithoutRevertingOtherTools(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1")
		l.SetPatch(t, "no-proxy", "apiVersion: v1alpha1\nkind: KubeProxyConfig\nenabled: false\n")
		const secret = "{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {word: %s}}"
		helmed, deleted := configMapManifest("helmed", "one"), configMapManifest("deleted", "one")
		l.WaitSuccess(t, applyInlineManifest(t, l, helmed, deleted, fmt.Sprintf(secret, "first-dummy"),
			configMapManifest("edited", "one"), configMapManifest("removed", "one")).ID)

		configMaps, helm := l.Clientset(t).Core.ConfigMaps("default"), metav1.PatchOptions{FieldManager: "helm"}
		_, err := configMaps.Patch(t.Context(), "helmed", types.MergePatchType, []byte(`{"data": {"a": "helm"}}`), helm)
		if err != nil {
			t.Fatal(err)
		}
		if err := configMaps.Delete(t.Context(), "deleted", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		op := applyInlineManifest(t, l, helmed, deleted, fmt.Sprintf(secret, "second-dummy"), configMapManifest("edited", "two"))
		l.WantLog(t, l.WaitSuccess(t, op.ID), "ConfigMap default/edited. To sync them: talos-manager cluster upgrade-k8s prod --kubernetes-version=v1.36.3",
			"does not delete them: ConfigMap default/removed")
		wantConfigMaps(t, l, "edited=one helmed=helm removed=one")

		op = l.WaitSuccess(t, l.Start(t, verb.Kubernetes, "prod", `{"to": "v1.36.3"}`).ID)
		l.WantLog(t, op, "updated Secret default/login: data.word: (new value)", "(changed by helm) differs from its manifest, and is skipped")
		if op.Outcome != "Done, objects not synced: 1" {
			t.Errorf("the outcome is %q", op.Outcome)
		}
		wantConfigMaps(t, l, "deleted=one edited=two helmed=helm removed=one")

		for options, want := range map[string]string{
			`{"to": "v1.37.0"}`:                         "This takes about 4 min. These objects differ from their manifests, and are skipped: ConfigMap default/helmed (changed by helm)",
			`{"to": "v1.36.3", "forceConflicts": true}`: "reverted to their manifests: ConfigMap default/helmed (changed by helm)",
		} {
			if f, err := l.Ops.DryRun(t.Context(), verb.Kubernetes.Kind, "prod", []byte(options)); err != nil || !strings.Contains(f.Question.Text, want) {
				t.Errorf("%s: the prompt is %q; %v", options, f.Question.Text, err)
			}
		}
		op = l.WaitSuccess(t, l.Start(t, verb.Kubernetes, "prod", `{"to": "v1.37.0", "prune": true, "forceConflicts": true, "yes": true}`).ID)
		wantConfigMaps(t, l, "deleted=one edited=two helmed=one")
		if l.LogContains(t, op.ID, "kube-proxy v1.37.0") {
			t.Error("the log announces a kube-proxy that is disabled")
		}
		for _, child := range l.Children(t, op.ID) {
			lines, err := l.Store.OperationLog(t.Context(), child.ID, 0, 0)
			log := fmt.Sprint(lines)
			missesAPIServer := strings.Contains(log, "the new kube-scheduler") && !strings.Contains(log, "kube-apiserver")
			if err != nil || strings.Count(log, "is Ready") > 1 || missesAPIServer {
				t.Errorf("the log repeats itself, or omits that the API server restarts with the scheduler: %s; %v", log, err)
			}
		}
	})
}

func TestAFailingInlineManifestFailsTheApplyAndDegradesTheCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1")
		wantHealth := func(reason string) {
			t.Helper()
			c := l.ClusterRecord(t)
			report, checkErr := l.Reconciler.Checkup(t.Context(), c)
			causes, err := manage.LoadCauses(t.Context(), l.Store, c.ID)
			degraded := slices.ContainsFunc(causes, func(c condition.Cause) bool { return c.Kind == "manifest" && c.Code == condition.Degraded })
			if err := cmp.Or(checkErr, err); err != nil || degraded != (reason != "") || !strings.Contains(fmt.Sprint(report.Problems()), reason) {
				t.Errorf("want %q; problems %q, causes %+v, %v", reason, report.Problems(), causes, err)
			}
		}
		first, last := configMapManifest("first", "one"), configMapManifest("last", "one")
		l.WaitSuccess(t, applyInlineManifest(t, l, first).ID)
		setInlineManifest(t, l, "kind: [")
		op := l.Wait(t, l.Start(t, verb.ApplyCluster, "prod", agreed).ID, time.Hour)
		if q := op.Question.Text; !strings.Contains(q, "not valid Kubernetes YAML") || !strings.Contains(q, "then: answer retry") {
			t.Fatalf("the rollout is %s, and asks %q", op.State, q)
		}
		setInlineManifest(t, l, first)
		if err := l.Ops.Approve(t.Context(), "test", op.ID, "retry"); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)

		// Talos' status still lists the manifest as applied.
		const reason = `inline manifest app fails: apply ConfigMap nosuch/lost: namespaces "nosuch" not found`
		op = applyInlineManifest(t, l, first, configMapManifest("lost, namespace: nosuch", "one"), last)
		l.WantFailure(t, op.ID, reason, "operation retry")
		wantHealth(reason)
		wantConfigMaps(t, l, "first=one")
		inventory, err := l.Clientset(t).Core.ConfigMaps("kube-system").Get(t.Context(), "talos-bootstrap-manifests-inventory", metav1.GetOptions{})
		if err != nil || len(inventory.Data) > 0 {
			t.Errorf("a real node empties its inventory; got %v, %v", inventory.Data, err)
		}
		l.Retry(t, op.ID)
		l.WantFailure(t, op.ID, reason, "operation retry")

		l.WaitSuccess(t, applyInlineManifest(t, l, first, last).ID)
		wantConfigMaps(t, l, "first=one last=one")
		wantHealth("")
	})
}
