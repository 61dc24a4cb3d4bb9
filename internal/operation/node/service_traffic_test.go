package node_test

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// trafficLab has two workers behind a Service's load balancer. The Service's pod runs on the control plane.
type trafficLab struct {
	*operationtest.Lab
	t *testing.T
}

func withTrafficLab(t *testing.T, test func(*testing.T, trafficLab)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		engine := workflow.Options{AfterStep: operationtest.CrashAfterSteps(), Lease: 6 * time.Second}
		l := trafficLab{operationtest.NewWithRunningCluster(t, engine, "control-plane-1", "worker-1", "worker-2"), t}
		recordDetachedController(t, l.Lab)
		l.KubeNodeAfterReconcile(t, "worker-1")

		core := l.Clientset(t).Core
		meta := metav1.ObjectMeta{Name: "web", Labels: map[string]string{"app": "web"}}
		pod := &corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{NodeName: "control-plane-1", Containers: []corev1.Container{{
			Name: "controller", Image: "hcloud-cloud-controller-manager", Env: []corev1.EnvVar{
				{Name: "HCLOUD_TOKEN", Value: operationtest.CloudToken},
				{Name: "HCLOUD_LOAD_BALANCERS_LOCATION", Value: "fsn1"},
			},
		}}}}
		service := &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{
			Type: corev1.ServiceTypeLoadBalancer, Selector: meta.Labels, Ports: []corev1.ServicePort{{Port: 80}},
		}}
		managetest.OK(core.Pods("default").Create(t.Context(), pod, metav1.CreateOptions{}))(t)
		managetest.OK(core.Services("default").Create(t.Context(), service, metav1.CreateOptions{}))(t)
		l.wantTargets("worker-1 worker-2")
		test(t, l)
	})
}

func (l trafficLab) targets() map[string]string {
	for _, b := range l.Sim.Cloud.LoadBalancers(operationtest.CloudToken) {
		return l.Sim.Cloud.Targets(operationtest.CloudToken, b.ID)
	}
	return nil
}

func (l trafficLab) wantTargets(want string) {
	l.t.Helper()
	time.Sleep(60 * l.WorldSecond())
	if got := strings.Join(slices.Sorted(maps.Keys(l.targets())), " "); got != want {
		l.t.Fatalf("the targets are %q, want %q", got, want)
	}
}

// wantNoLostRequests sends requests until the operation has succeeded.
func (l trafficLab) wantNoLostRequests(op fleet.Operation) {
	l.t.Helper()
	web := http.Client{Transport: &http.Transport{DialContext: l.Sim.Dial, DisableKeepAlives: true}}
	url := "http://" + l.Sim.Cloud.LoadBalancers(operationtest.CloudToken)[0].PublicNet.IPv4.IP
	for ; !l.OperationState(l.t, op.ID).IsFinal(); time.Sleep(5 * l.WorldSecond()) {
		// The simulated health check is instant. The real one would still send requests to such a target.
		if targets := fmt.Sprint(l.targets()); strings.Contains(targets, "unhealthy") {
			l.t.Fatalf("a target is down: %s", targets)
		}
		resp := managetest.OK(web.Get(url))(l.t)
		body, err := io.ReadAll(resp.Body)
		if resp.Body.Close(); err != nil || string(body) != "web" {
			l.t.Fatalf("the response is %q: %v", body, err)
		}
	}
	l.WaitSuccess(l.t, op.ID)
}

func (l trafficLab) run(v verb.Verb, node, options string) fleet.Operation {
	l.t.Helper()
	return l.WaitSuccess(l.t, l.Start(l.t, v, node, options).ID)
}

func TestRebootsLoseNoRequests(t *testing.T) {
	withTrafficLab(t, func(t *testing.T, l trafficLab) {
		l.wantNoLostRequests(l.StartAs(t, operationtest.CrashActor, verb.Reboot, "worker-2", `{"yes": true}`))
		l.wantNoLostRequests(l.Start(t, verb.Reboot, "worker-1", `{"yes": true, "pods": "stop"}`))
		l.wantNoLostRequests(l.Start(t, verb.Reboot, "worker-2", `{"yes": true, "hard": true}`))
		l.wantTargets("worker-1 worker-2")
	})
}

func TestANodeReturnsToTheLoadBalancersHoweverItsOperationEnds(t *testing.T) {
	withTrafficLab(t, func(t *testing.T, l trafficLab) {
		for _, options := range []string{`{"yes": true}`, `{"yes": true, "pods": "stop"}`} {
			op := l.Start(t, verb.Reboot, "worker-1", options)
			for len(l.targets()) == 2 && !l.OperationState(t, op.ID).IsFinal() {
				time.Sleep(l.WorldSecond())
			}
			if err := l.Ops.Engine.Cancel(t.Context(), op.ID, "test"); err != nil {
				t.Fatal(err)
			}
			l.Wait(t, op.ID, time.Minute)
			l.wantTargets("worker-1 worker-2")
		}

		l.run(verb.Drain, "worker-1", `{"yes": true}`)
		l.run(verb.Reboot, "worker-1", `{"yes": true}`)
		l.KubeNodeAfterReconcile(t, "worker-1")
		l.wantTargets("worker-2")

		kubectlUncordon := []byte(`{"spec": {"unschedulable": null}}`)
		nodes := l.Clientset(t).Core.Nodes()
		managetest.OK(nodes.Patch(t.Context(), "worker-1", types.MergePatchType, kubectlUncordon, metav1.PatchOptions{}))(t)
		l.KubeNodeAfterReconcile(t, "worker-1")
		l.wantTargets("worker-1 worker-2")
	})
}

func TestTheLastTargetStaysInTheLoadBalancers(t *testing.T) {
	withTrafficLab(t, func(t *testing.T, l trafficLab) {
		l.run(verb.Drain, "worker-1", `{"yes": true}`)
		l.WantLog(t, l.run(verb.Drain, "worker-2", `{"yes": true}`), "is the last target")
		l.wantTargets("worker-2")

		l.Machine(t, "worker-2").CutPower()
		l.KubeNodeAfterReconcile(t, "worker-1")
		l.wantTargets("worker-1 worker-2")
	})
}
