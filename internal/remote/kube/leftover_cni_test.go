package kube_test

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/remote/kube/kubetest"
)

func TestPruningKeepsVolumesAndTheOnlyCNI(t *testing.T) {
	server := &kubetest.Server{} // without controllers, so that the test decides what is ready
	server.RequireStarted(t)
	t.Cleanup(server.Stop)
	l := &lab{T: t, url: server.URL, ca: server.CA.ForTest(t), real: server}
	l.open()

	const (
		inventory  = "talos-bootstrap-manifests-inventory"
		core, apps = "/api/v1/namespaces/kube-system", "/apis/apps/v1/namespaces/kube-system"
		rbac       = "/apis/rbac.authorization.k8s.io/v1"
		claim      = "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}"
	)
	daemonSet := func(container string) string {
		return `spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {hostNetwork: true, serviceAccountName: agent,
			containers: [{name: ` + container + `, image: i}], volumes: [{name: v, hostPath: {path: /etc/cni/net.d}}]}}}`
	}
	var keys []string
	for _, o := range []struct{ root, key, body string }{
		{apps, "kube-system_cilium_apps_DaemonSet", daemonSet("cilium-agent")},
		{core, "kube-system_cilium-config__ConfigMap", ""},
		{core, "kube-system_agent__ServiceAccount", ""},
		{rbac, "_reader_rbac.authorization.k8s.io_ClusterRole", ""},
		{
			rbac, "_reads_rbac.authorization.k8s.io_ClusterRoleBinding",
			"roleRef: {kind: ClusterRole, name: reader}, subjects: [{kind: ServiceAccount, namespace: kube-system, name: agent}]",
		},
		{core, "kube-system_data__PersistentVolumeClaim", claim},
		{"/api/v1", "_disk__PersistentVolume", "spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /d}}"},
		{core, "kube-system_database__ConfigMap", ""},
		{core, "kube-system_unused__ConfigMap", ""},
	} {
		parts := strings.Split(o.key, "_")
		l.create(t, path.Join(o.root, strings.ToLower(parts[3])+"s"), parts[1],
			fmt.Sprintf("{metadata: {name: %s, annotations: {config.k8s.io/owning-inventory: %s}}, %s}", parts[1], inventory, o.body))
		keys = append(keys, o.key+": ''")
	}
	l.create(t, core+"/configmaps", inventory, "{metadata: {name: "+inventory+"}, data: {"+strings.Join(keys, ", ")+"}}")
	owner, err := l.admin.CoreV1().ConfigMaps("kube-system").Get(t.Context(), "database", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	l.create(t, core+"/persistentvolumeclaims", "owned",
		fmt.Sprintf("{metadata: {name: owned, ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: database, uid: %q}]}, %s}", owner.UID, claim))
	for _, name := range []string{"kube-multus", "calico-node"} {
		l.create(t, apps+"/daemonsets", name, "{metadata: {name: "+name+"}, "+strings.Replace(daemonSet(name), "agent", "other", 1)+"}")
	}

	for _, c := range []struct {
		daemonSet string
		ready     int // of 2
		deleted   []string
	}{
		{"cilium", 2, []string{"unused"}},
		{"kube-multus", 2, []string{"unused"}},
		{"calico-node", 1, []string{"unused"}},
		{"calico-node", 2, []string{"reader", "reads", "agent", "cilium-config", "cilium", "unused"}},
	} {
		status := fmt.Appendf(nil, `{"status": {"desiredNumberScheduled": 2, "numberReady": %d}}`, c.ready)
		_, err := l.admin.AppsV1().DaemonSets("kube-system").Patch(t.Context(), c.daemonSet, types.MergePatchType, status, metav1.PatchOptions{}, "status")
		if err != nil {
			t.Fatal(err)
		}
		all, err := l.Leftovers(t.Context(), []map[string]any{{"kind": "Service"}})
		var deleted []string
		for _, o := range all {
			if o.KeepReason == "" {
				deleted = append(deleted, path.Base(strings.Fields(o.Object)[1]))
			}
		}
		if err != nil || len(all) != len(keys) || !slices.Equal(deleted, c.deleted) {
			t.Errorf("%s is ready on %d nodes: it deletes %q of %d objects, %v", c.daemonSet, c.ready, deleted, len(all), err)
		}
	}
}
