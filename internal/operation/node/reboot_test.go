// Thousands of post-quantum handshakes would cost time and test nothing of ours.
//
//go:debug tlsmlkem=0

package node_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/kube/answers"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestNodesAreRebootedDrainedAndSwitchedOff(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{AfterStep: operationtest.CrashAfterSteps(), Lease: 6 * time.Second}, "control-plane-1", "control-plane-2", "control-plane-3", "worker-1", "worker-2")
		l.Machine(t, "control-plane-2").CutPower()
		checkReboots(t, l)
		checkWorkersRebootInTurn(t, l)
	})
}

// checkReboots tests reboots in a cluster with a worker and three control planes, the second one off.
func checkReboots(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	_, err := l.Ops.Start(t.Context(), "test", verb.Reboot.Kind, "control-plane-1", nil)
	if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "1 of 3 members would run, 2 are needed") || !strings.Contains(fleet.HintOf(err), "--lose-quorum") {
		t.Errorf("a control plane without which etcd stops: %v; %s", err, fleet.HintOf(err))
	}
	_, err = l.Ops.Start(t.Context(), "test", verb.Reboot.Kind, "control-plane-2", nil)
	if fleet.KindOf(err) != fleet.Refused || !strings.Contains(fleet.HintOf(err), "server reboot control-plane-2 --hard") {
		t.Errorf("a node that does not answer: %v; %s", err, fleet.HintOf(err))
	}

	worker := l.Machine(t, "worker-1")
	boots := worker.BootCount()
	wantRestartedBy(t, l, rebootWithPods(t, l), "restart by Talos")
	if worker.BootCount() != boots { // Talos restarts without the firmware
		t.Error("it went through its firmware")
	}
	checkDrain(t, l)
	checkShutdownAndPowerOn(t, l)
	boots = worker.BootCount()
	wantRestartedBy(t, l, l.Start(t, verb.Reboot, "worker-1", `{"hard": true, "yes": true}`).ID, "hard reset")
	l.WaitSuccessAfterCrashes(t, l.StartAs(t, operationtest.CrashActor, verb.Reboot, "worker-1", `{"hard": true, "yes": true}`).ID)
	if got := worker.BootCount() - boots; got != 2 {
		t.Errorf("2 hard restarts booted it %d times", got)
	}

	late := l.Machine(t, "control-plane-2")
	late.SetFaults(func(f *world.Faults) { f.APIServerStartTime = 20 * time.Minute })
	wantRestartedBy(t, l, l.Start(t, verb.Reboot, "control-plane-2", `{"hard": true, "yes": true}`).ID, "power on")
	prod, err := l.Store.Cluster(t.Context(), "prod")
	if err == nil { // the cluster's endpoint may point only to this node
		_, err = l.Ops.KubernetesVersionAt(t.Context(), prod, "https://"+late.IPv4.String()+":6443")
	}
	late.SetFaults(func(f *world.Faults) { f.APIServerStartTime = 0 })
	if err != nil {
		t.Errorf("a control plane is back, and its API server is not: %v", err)
	}
	checkControlPlanesRebootInTurn(t, l)
	checkRescueWaitsForReboot(t, l)
}

// checkRescueWaitsForReboot checks that a rescue boot of a voting control plane waits until another one is back from its reboot.
func checkRescueWaitsForReboot(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	l.SetState(t, "control-plane-3", fleet.Unhealthy)
	first := l.Start(t, verb.Reboot, "control-plane-1", `{"yes": true}`)
	l.WaitUntil(t, first.ID, 60*time.Second, func(op fleet.Operation) bool { return op.Step == "wait for Talos" })
	second, err := l.InstallOps.Rescue(t.Context(), "test", "control-plane-3")
	if err != nil {
		t.Fatal(err)
	}
	second, first = l.WaitSuccess(t, second.ID), l.WaitSuccess(t, first.ID)
	for _, s := range second.Steps {
		if s.Name == "boot the rescue system" && s.FinishedAt.Before(first.FinishedAt) {
			t.Errorf("two control planes were away: one until %s, the other from %s on", first.FinishedAt, s.FinishedAt)
		}
	}
}

// runOnWorker runs an operation on the worker and waits for success.
func runOnWorker(t *testing.T, l *operationtest.Lab, kind, options string) fleet.Operation {
	t.Helper()
	op, err := l.Ops.Start(t.Context(), "test", kind, "worker-1", []byte(options))
	if err != nil {
		t.Fatalf("%s: %v; %s", kind, err, fleet.HintOf(err))
	}
	return l.WaitSuccess(t, op.ID)
}

// checkDrain checks that a drained node stays cordoned until a user uncordons it. Neither a reboot nor the cleanup of stale cordons does.
func checkDrain(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	l.RunPod(t, "worker-1", "moves", nil)
	runOnWorker(t, l, verb.Drain.Kind, `{"yes": true}`)
	if all, err := l.Kube(t).AssessNode(t.Context(), kube.Stop{Node: "worker-1"}); err != nil || len(all.Pods) != 0 {
		t.Errorf("after its drain, the node has %v, %v", all, err)
	}
	runOnWorker(t, l, verb.Reboot.Kind, `{"yes": true}`)
	if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
		t.Error(err)
	}
	if n := l.KubeNode(t, "worker-1"); !n.Unschedulable || n.CordonedByOperation != "" {
		t.Errorf("after drain and reboot: unschedulable %v, held by %q", n.Unschedulable, n.CordonedByOperation)
	}
	runOnWorker(t, l, verb.Uncordon.Kind, "")
	if l.KubeNode(t, "worker-1").Unschedulable {
		t.Error("it is cordoned still")
	}
}

// checkShutdownAndPowerOn shuts a server down, and switches it on again.
func checkShutdownAndPowerOn(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	runOnWorker(t, l, verb.Shutdown.Kind, `{"yes": true}`)
	if n := l.KubeNode(t, "worker-1"); l.Machine(t, "worker-1").IsOn() || n.Ready || n.Unschedulable {
		t.Errorf("it was shut down: on %v, Ready %v, unschedulable %v", l.Machine(t, "worker-1").IsOn(), n.Ready, n.Unschedulable)
	}
	runOnWorker(t, l, verb.Power.Kind, `{"state": "on"}`)
	if n := l.KubeNode(t, "worker-1"); !n.Ready || n.Unschedulable {
		t.Errorf("it was switched on: Ready %v, unschedulable %v", n.Ready, n.Unschedulable)
	}
	runOnWorker(t, l, verb.Power.Kind, `{"state": "cycle", "yes": true}`)
}

// Older boards do not report their power state, and their reset button does nothing while they are off.
func TestAnOldBoardIsSwitchedOffAndOn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1", "old-board"}, nil)
		l.StartEngine(t, workflow.Options{})
		l.BootNodes(t, "control-plane-1", "old-board")

		order := func(kind, options string) fleet.Operation {
			t.Helper()
			op, err := l.Ops.Start(t.Context(), "test", kind, "old-board", []byte(options))
			if err != nil {
				t.Fatalf("%s: %v; %s", kind, err, fleet.HintOf(err))
			}
			return op
		}
		op := l.Wait(t, order(verb.Shutdown.Kind, "").ID, time.Minute)
		if !strings.Contains(op.Question.Text, "server poweron old-board") || !strings.Contains(op.Question.Text, "press its power button") {
			t.Errorf("it asks %q", op.Question.Text)
		}
		if err := l.Ops.Approve(t.Context(), "test", op.ID, "old-board"); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		if l.Machine(t, "old-board").IsOn() {
			t.Error("it was shut down, and is on")
		}
		for kind, options := range map[string]string{verb.Power.Kind: `{"state": "on"}`, verb.Reboot.Kind: `{"hard": true, "yes": true, "pods": "stop"}`} {
			l.Machine(t, "old-board").CutPower()
			l.Sim.Robot.Inject(hetzner.Fault{Method: http.MethodPost, Path: "/reset/*", Status: http.StatusServiceUnavailable}) // the node was unreachable before, too
			l.WantLog(t, l.WaitSuccess(t, order(kind, options).ID), "attempt 2 of", "hard reset requested")
			if !l.Machine(t, "old-board").IsOn() || !l.KubeNode(t, "old-board").Ready {
				t.Errorf("%s: it is off or not Ready", kind)
			}
		}
	})
}

// rebootWithPods reboots a worker with a movable pod, a pod that its budget blocks, and a pod without a controller. The reboot
// is cancelled once; the second time, the blocked pod stays.
func rebootWithPods(t *testing.T, l *operationtest.Lab) (id string) {
	t.Helper()
	l.RunPod(t, "worker-1", "free", nil)
	l.RunPod(t, "worker-1", "kept", map[string]string{"kept": "yes"})
	open := func(when string) {
		t.Helper()
		if n := l.KubeNode(t, "worker-1"); n.Unschedulable || n.CordonedByOperation != "" {
			t.Errorf("%s, it is cordoned by %q", when, n.CordonedByOperation)
		}
	}
	asks := func(text ...string) fleet.Operation {
		t.Helper()
		op := l.Wait(t, id, 60*time.Second)
		for _, words := range text {
			if op.State != fleet.Asking || !strings.Contains(op.Question.Text, words) {
				l.LogOperation(t, op)
				t.Fatalf("it is %s, and asks %q", op.State, op.Question.Text)
			}
		}
		open("while it asks")
		return op
	}
	answer := func(text string) {
		t.Helper()
		if err := l.Ops.Approve(t.Context(), "test", id, text); err != nil {
			t.Fatal(err)
		}
	}

	id = l.Start(t, verb.Reboot, "worker-1", "").ID
	asks("will move to other nodes", "Cannot be evicted now: pod default/kept (disruption budget kept needs 1 healthy pods and has 1)")
	if err := l.Ops.Cancel(t.Context(), "test", id); err != nil {
		t.Fatal(err)
	}
	for l.OperationState(t, id) != fleet.Cancelled { // its cleanup may take a moment
		time.Sleep(time.Second)
	}
	if err := l.Ops.Retry(t.Context(), "test", id); err != nil {
		t.Fatal(err)
	}
	asks("To continue, answer worker-1")
	answer("worker-1")
	asks("pod default/kept", "kubectl -n default edit pdb kept", "Answer wait")
	if q := l.Wait(t, id, 30*time.Second).Question; len(q.Pods) != 1 || q.Pods[0].Command != "kubectl -n default edit pdb kept" || len(q.Choices) != len(q.Answers) {
		t.Errorf("it lists the pods %+v and the choices %+v", q.Pods, q.Choices)
	}
	answer("give-up")
	if op := l.Wait(t, id, 30*time.Second); op.State != fleet.Failed || op.Cause.Code != fleet.CodePods {
		t.Errorf("given up, it is %s: %s", op.State, op.Error)
	}
	open("given up")

	if err := l.Ops.Retry(t.Context(), "test", id); err != nil {
		t.Fatal(err)
	}
	asks("pod default/kept")
	answer("leave")
	l.WaitSuccess(t, id)
	open("when it is back")
	if !l.LogContains(t, id, "stay until the node stops them: pod default/kept") || !l.LogContains(t, id, "node worker-1 is now cordoned") {
		t.Error("nobody says what becomes of the pods")
	}

	// A cordon that was left behind is removed a minute after its operation has ended.
	time.Sleep(l.Ops.Paced(time.Minute))
	k := l.Kube(t)
	if held, err := k.CordonFor(t.Context(), "worker-1", id); err != nil || !held {
		t.Fatalf("held %v, %v", held, err)
	}
	if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
		t.Error(err)
	}
	open("after somebody looked")
	return id
}

// wantRestartedBy waits for an operation to succeed and checks the kind of restart that it recorded.
func wantRestartedBy(t *testing.T, l *operationtest.Lab, id, kind string) {
	t.Helper()
	l.WantRestarts(t, l.WaitSuccess(t, id), kind)
}

// checkControlPlanesRebootInTurn reboots two control planes at once. The second must wait until the first is back.
func checkControlPlanesRebootInTurn(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	var all []fleet.Operation
	for _, name := range []string{"control-plane-1", "control-plane-3"} {
		all = append(all, l.StartAs(t, operationtest.CrashActor, verb.Reboot, name, `{"yes": true}`))
	}
	for i := range all {
		all[i] = l.WaitSuccessAfterCrashes(t, all[i].ID)
	}
	slices.SortFunc(all, func(a, b fleet.Operation) int { return a.FinishedAt.Compare(b.FinishedAt) })
	for _, s := range all[1].Steps {
		if s.Name == "reboot the server" && s.FinishedAt.Before(all[0].FinishedAt) {
			t.Errorf("two control planes were away: one until %s, the other from %s on", all[0].FinishedAt, s.FinishedAt)
		}
	}
}

// checkWorkersRebootInTurn reboots the only two workers at once. Their service keeps answering, because the second waits for the
// first. If the first does not come back, the second stays up.
func checkWorkersRebootInTurn(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	client := startService(t, l)
	for client.CountAnsweringPods() < 2 {
		time.Sleep(time.Second)
	}
	var both []fleet.Operation
	for _, name := range []string{"worker-1", "worker-2"} {
		both = append(both, l.Start(t, verb.Reboot, name, `{"yes": true}`))
	}
	for _, op := range both {
		l.WaitSuccess(t, op.ID)
	}
	if who, lost := client.Stop(); len(lost) > 0 || len(who) < 3 {
		t.Errorf("%v answered, nobody did %d times: %.300q", who, len(lost), lost)
	}

	first := l.Start(t, verb.Reboot, "worker-1", `{"yes": true}`)
	l.WaitUntil(t, first.ID, 60*time.Second, func(op fleet.Operation) bool { return op.Step == "wait for Talos" })
	l.Machine(t, "worker-1").CutPower()
	second := l.Start(t, verb.Reboot, "worker-2", `{"yes": true}`)
	if first = l.Wait(t, first.ID, 5*time.Minute); first.State != fleet.Failed {
		t.Errorf("a worker without power is %s", first.State)
	}
	l.WaitUntil(t, second.ID, 60*time.Second, func(op fleet.Operation) bool {
		return op.Step == "wait for its turn" && strings.Contains(op.WaitingFor, "node worker-1 to be Ready") && strings.Contains(op.WaitingFor, "its reboot has failed")
	})
	l.Machine(t, "worker-1").PowerOn()
	l.WaitSuccess(t, second.ID)
}

// startService runs two pods behind a service and starts polling them.
func startService(t *testing.T, l *operationtest.Lab) *answers.Counter {
	t.Helper()
	admin, two, own := l.Clientset(t), int32(2), map[string]string{"app": "web"}
	_, err := admin.Apps.Deployments("default").Create(t.Context(), &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: appsv1.DeploymentSpec{
		Replicas: &two, Selector: &metav1.LabelSelector{MatchLabels: own},
		Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: own}, Spec: corev1.PodSpec{Containers: []corev1.Container{{
			Name: "c", Image: "nginx", Ports: []corev1.ContainerPort{{ContainerPort: 80}},
			ReadinessProbe: &corev1.Probe{ // it takes longer to start than to stop
				InitialDelaySeconds: 20, ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Port: intstr.FromInt32(80)}},
			},
			Lifecycle: &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: 10}}},
		}}}},
	}}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := admin.Core.Services("default").Create(t.Context(), &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: corev1.ServiceSpec{
		Selector: own, Ports: []corev1.ServicePort{{Port: 80}},
	}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	return answers.StartCounter(t.Context(), admin.Discovery.EndpointSlices("default"), l.Sim.World.Net.DialContext, "web", 2*l.WorldSecond())
}
