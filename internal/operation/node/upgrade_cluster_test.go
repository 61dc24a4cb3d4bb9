package node_test

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/kube/answers"
	"github.com/talos-manager/talos-manager/internal/remote/kube/kubetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// One operation upgrades a cluster from Talos 1.12 to 1.14, taking all nodes to 1.13 first. The manager crashes after each step.
func TestAClusterIsUpgradedMinorByMinor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.12.4", "v1.34.1", "control-plane-1", "worker-1")

		_, err := l.Ops.Start(t.Context(), "test", verb.UpgradeCluster.Kind, "prod", []byte(`{"talos": "v1.14.1"}`))
		operationtest.WantError(t, "the only control plane", err, "has no quorum", "cluster upgrade prod --talos-version=v1.14.1 --lose-quorum")
		options := []byte(`{"talos": "1.14.1", "loseQuorum": true, "yes": true}`)
		f, err := l.Ops.DryRun(t.Context(), verb.UpgradeCluster.Kind, "prod", options)
		if err != nil || f.Problem != nil {
			t.Fatalf("%v, %v", err, f.Problem)
		}
		for _, words := range []string{"Upgrade 2 nodes of prod to Talos v1.14.1?", "Talos v1.12.4 is upgraded to v1.14.1.", "All nodes are upgraded to Talos v1.13.9 first.", "talos/v1.13/", "talos/v1.14/"} {
			if !strings.Contains(f.Question.Text, words) {
				t.Errorf("it does not say %q: %s", words, f.Question.Text)
			}
		}

		op, err := l.Ops.Start(t.Context(), operationtest.CrashActor, verb.UpgradeCluster.Kind, "prod", options)
		if err != nil {
			t.Fatal(err)
		}
		// A node that is unreachable between the rounds is not left at the intermediate version.
		l.WaitUntil(t, op.ID, time.Hour, func(op fleet.Operation) bool { return op.WaitingFor == "control-plane-1 to finish" })
		l.UnreachableIP.Store(l.Machine(t, "worker-1").IPv4.String())
		l.WaitUntil(t, op.ID, time.Hour, func(op fleet.Operation) bool { return op.WaitingFor == "worker-1 to be reachable" })
		l.UnreachableIP.Store("")
		l.WantLog(t, l.WaitSuccessAfterCrashes(t, op.ID), "the target version of prod is Talos v1.14.1", "worker-1, control-plane-1", "continuing with the next")
		for _, name := range []string{"control-plane-1", "worker-1"} {
			if got := l.TalosVersion(t, name); got != "v1.14.1" {
				t.Errorf("%s runs %s", name, got)
			}
		}
		if got := len(l.Children(t, op.ID)); got != 4 {
			t.Errorf("%d upgrades for 2 nodes and 2 minors", got)
		}
		if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
			t.Error(err)
		}
		if all, err := l.Store.Freshness(t.Context()); err != nil || time.Since(all[op.ClusterID].CheckedAt) > time.Minute {
			t.Errorf("the check is not recorded: %+v, %v", all, err)
		}
		if c, err := l.Store.Cluster(t.Context(), "prod"); err != nil || c.TalosVersion != "v1.14.1" || c.WantedTalos != "" {
			t.Errorf("the cluster runs %s, and should run %s, %v", c.TalosVersion, c.WantedTalos, err)
		}
		f, err = l.Ops.DryRun(t.Context(), verb.UpgradeCluster.Kind, "prod", nil)
		if err != nil || f.Problem != nil || f.Question.Text != "" || !strings.Contains(f.Question.Title, "already run that Talos version") {
			t.Errorf("after it, it asks %+v, %v", f, err)
		}
	})
}

// A cluster with a real Kubernetes API is upgraded node by node. A service with a disruption budget must answer throughout: a
// client polls every pod that a proxy would route to.
func TestAServiceAnswersDuringAWholeUpgrade(t *testing.T) {
	t.Parallel()
	api := &kubetest.Server{}
	api.RequireStarted(t)
	t.Cleanup(api.Stop)
	api.StartControllers(t)
	admin := api.Admin(t)
	a := operationtest.NewSmallWithSpeed(t, 0, 20)
	a.WithExactPolling() // time is real here
	a.InstallersSucceed = true

	var client *answers.Counter
	nodes := map[string]*kubetest.Node{}
	for i, n := range a.Nodes {
		if n.Deleted {
			continue
		}
		nodes[n.Name] = &kubetest.Node{
			T: t, Admin: admin, Name: n.Name, PodIPPrefix: "10.250." + string(rune('1'+i)), Net: a.World.Net,
			InUse: func(address string) bool { return client != nil && client.IsReadyEndpoint(address) },
		}
		nodes[n.Name].Run(n.BootID)
	}
	a.Mu.Lock()
	a.API, a.Pods = adminProxy(t, api), nil
	a.OnKubeletChange = func(n *operationtest.SmallNode, ready bool) {
		switch k := nodes[n.Name]; {
		case k == nil:
		case ready:
			k.Boot(n.BootID)
		default:
			k.PowerOff()
		}
	}
	a.Mu.Unlock()

	client = answers.StartCounter(t.Context(), admin.DiscoveryV1().EndpointSlices("default"), a.World.Net.DialContext, "shop", 20*time.Millisecond)
	two, one, own := int32(2), intstr.FromInt32(1), map[string]string{"app": "shop"}
	selector := &metav1.LabelSelector{MatchLabels: own}
	_, err := admin.AppsV1().Deployments("default").Create(t.Context(), &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "shop"}, Spec: appsv1.DeploymentSpec{
		Replicas: &two, Selector: selector, Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: own}, Spec: corev1.PodSpec{
			Containers: []corev1.Container{{Name: "c", Image: "nginx"}},
		}},
	}}, metav1.CreateOptions{})
	if err == nil {
		_, err = admin.CoreV1().Services("default").Create(t.Context(), &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "shop"}, Spec: corev1.ServiceSpec{
			Selector: own, Ports: []corev1.ServicePort{{Port: 80, TargetPort: intstr.FromInt32(kubetest.PodPort)}},
		}}, metav1.CreateOptions{})
	}
	if err == nil {
		_, err = admin.PolicyV1().PodDisruptionBudgets("default").Create(t.Context(), &policyv1.PodDisruptionBudget{
			ObjectMeta: metav1.ObjectMeta{Name: "shop"}, Spec: policyv1.PodDisruptionBudgetSpec{MinAvailable: &one, Selector: selector},
		}, metav1.CreateOptions{})
	}
	if err != nil {
		t.Fatal(err)
	}
	for begun := time.Now(); client.CountAnsweringPods() < 2; time.Sleep(20 * time.Millisecond) {
		if time.Since(begun) > time.Minute {
			t.Fatal("the service does not answer")
		}
	}

	a.StartEngine(t, workflow.Options{})
	op := a.Start(t, verb.UpgradeCluster, "prod", `{"talos": "v1.14.1", "yes": true}`)
	a.WaitSuccess(t, a.Wait(t, op.ID, 5*time.Minute).ID) // time is real, and this package runs at a low priority
	who, lost := client.Stop()
	if len(lost) > 0 || len(who) < 4 { // each pod had to move, some more than once
		t.Errorf("%v answered, nobody did %d times: %.500q", who, len(lost), lost)
	}
	a.CheckFinalState(t)
}

// adminProxy forwards every request to a real API server as its administrator.
func adminProxy(t *testing.T, api *kubetest.Server) http.Handler {
	t.Helper()
	to, err := url.Parse(api.URL)
	if err != nil {
		t.Fatal(err)
	}
	ca := api.CA.ForTest(t)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca.CertPEM())
	return &httputil.ReverseProxy{
		Rewrite:       func(r *httputil.ProxyRequest) { r.SetURL(to) },
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{ca.ClientTLS("admin", "system:masters")}, MinVersion: tls.VersionTLS12}},
		FlushInterval: -1,
	}
}
