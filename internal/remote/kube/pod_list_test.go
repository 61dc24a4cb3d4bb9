package kube_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// createPod binds a pod to a node. Its spec and status are YAML.
func (l *lab) createPod(node, name, spec, status string) {
	l.Helper()
	var p corev1.Pod
	text := fmt.Sprintf("{metadata: {name: %s}, spec: {nodeName: %s, %s}, status: {%s}}", name, node, spec, status)
	if err := yaml.UnmarshalStrict([]byte(text), &p); err != nil {
		l.Fatal(err)
	}
	pods := l.admin.CoreV1().Pods("default")
	made, err := pods.Create(l.Context(), &p, metav1.CreateOptions{})
	if err == nil && status != "" {
		made.Status, made.ResourceVersion = p.Status, ""
		_, err = pods.UpdateStatus(l.Context(), made, metav1.UpdateOptions{})
	}
	if err != nil {
		l.Fatal(err)
	}
}

func (l *lab) nodePods(node string) fleet.NodePods {
	l.Helper()
	list, err := l.ListPods(l.Context(), time.Now())
	if err != nil {
		l.Fatal(err)
	}
	pods, _ := list.NodePods(node)
	return pods
}

func TestRequestsAreThoseOfTheScheduler(t *testing.T) {
	l := newRealLab(t)
	l.addNode("requests", nil)
	const spec = `initContainers: [
			{name: sidecar, image: i, restartPolicy: Always, resources: {requests: {cpu: 250m, memory: 1Mi}}},
			{name: init, image: i, resources: {requests: {cpu: 2, memory: 1Mi}}}],
			containers: [{name: c, image: i, resources: {requests: {cpu: 1, memory: 4Mi, ephemeral-storage: 1Gi}}}]`
	l.createPod("requests", "requests-starting", spec, "")
	l.createPod("requests", "requests-done", spec, "phase: Succeeded")

	want := fleet.NodeRequests{CPU: 2.25, Memory: 5 << 20, Disk: 1 << 30, Pods: 1}
	if got := l.nodePods("requests").Requests; got != want {
		l.Errorf("got %+v, want %+v", got, want)
	}
}

func TestPodsArePendingOnlyIfTheSchedulerLacksResources(t *testing.T) {
	onSimulatorAndReal(t, func(l *lab) {
		l.startControllers()
		l.addNode("small", func(n *corev1.Node) {
			n.Spec.Taints = []corev1.Taint{{Key: "small", Effect: corev1.TaintEffectNoSchedule}} // repels other tests
			n.Status.Allocatable = corev1.ResourceList{
				"cpu": resource.MustParse("2"), "memory": resource.MustParse("4Gi"), "pods": resource.MustParse("110"),
			}
		})
		const spec = `nodeSelector: {kubernetes.io/hostname: %s}, tolerations: [{operator: Exists}],
			containers: [{name: c, image: i, resources: {requests: {%s}}}]`
		for name, spec := range map[string]string{
			"fits": fmt.Sprintf(spec, "small", "cpu: 1"), "no-node": fmt.Sprintf(spec, "none", "cpu: 3"),
			"cpu": fmt.Sprintf(spec, "small", "cpu: 3"), "memory": fmt.Sprintf(spec, "small", "memory: 5Gi"),
		} {
			l.createPod(`""`, "small-"+name, spec, "")
			l.waitFor("the scheduler to try "+name, func() bool {
				p, err := l.admin.CoreV1().Pods("default").Get(l.Context(), "small-"+name, metav1.GetOptions{})
				return err == nil && len(p.Status.Conditions) > 0
			})
		}

		l.waitFor("exactly the two large pods to lack resources", func() bool {
			list, err := l.ListPods(l.Context(), time.Now().Add(time.Second))
			if err != nil {
				l.Fatal(err)
			}
			got := ""
			for _, p := range list.Pending {
				if name, ok := strings.CutPrefix(p.Name, "small-"); ok {
					got += name + ": " + p.Shortage + ";"
				}
			}
			return got == "cpu: Insufficient cpu;memory: Insufficient memory;"
		})
	})
}

func TestAFailingPodOnTheLastPageComesFirst(t *testing.T) {
	l := newSimulatedLab(t)
	l.addNode("full", nil)
	l.waitFor("kube-proxy and Flannel", func() bool { return len(l.nodePods("full").Pods) == 2 })
	const spec = "containers: [{name: c, image: i}]"
	for i := range 500 {
		l.createPod("full", fmt.Sprint("a", i), spec, "")
	}
	l.createPod("full", "z", spec, "phase: Failed")

	got := l.nodePods("full")
	if len(got.Pods) != 200 || got.Omitted != 303 || got.Requests.Pods != 502 || got.Pods[0].Name != "z" {
		t.Errorf("%d pods from %v, %d omitted, %+v", len(got.Pods), got.Pods[0], got.Omitted, got.Requests)
	}

	for i := range 60 {
		l.createPod("full", fmt.Sprint("b", i), spec, "phase: Failed")
	}
	if got = l.nodePods("full"); !got.Pods[49].Failing || got.Pods[50].Failing || got.NodeCreatedAt.IsZero() {
		t.Errorf("want 50 failing pods and the node's age, got %v and %v", got.Pods[49:51], got.NodeCreatedAt)
	}
}

func TestPodsHaveTheStatusOfKubectlAndNoMessageOfAContainer(t *testing.T) {
	const (
		spec             = `initContainers: [{name: i, image: i}], containers: [{name: a, image: i}, {name: b, image: i}]`
		pending, running = "phase: Pending, ", "phase: Running, "
		up               = `{name: b, ready: true, state: {running: {}}}`
		done             = `{name: a, state: {terminated: {reason: Completed}}}`
		crash            = `state: {waiting: {reason: CrashLoopBackOff, message: secret}},
			lastState: {terminated: {exitCode: 137, reason: OOMKilled, message: secret}}`
	)
	waiting := func(reason string) string {
		return pending + `containerStatuses: [{name: a, image: i, state: {waiting: {message: secret, reason: ` + reason + `}}}]`
	}
	cases := map[string]struct{ status, reason string }{
		"new":      {},
		"creating": {waiting("ContainerCreating"), ""},
		"pull":     {waiting("ImagePullBackOff"), "cannot pull image i"},
		"start":    {waiting("RunContainerError"), "container a cannot start"},
		"init":     {pending + `initContainerStatuses: [{name: i, state: {running: {}}}]`, ""},
		"oom":      {pending + `initContainerStatuses: [{name: i, ` + crash + `}]`, "container i exited with code 137 (OOMKilled)"},
		"crash":    {running + `containerStatuses: [{name: a, ` + crash + `}]`, "container a exited with code 137 (OOMKilled)"},
		"ready":    {running + `conditions: [{type: Ready, status: "True"}], containerStatuses: [` + up + `]`, ""},
		"half":     {running + `containerStatuses: [` + done + `, ` + up + `]`, "the pod is not ready"},
		"done":     {`phase: Succeeded, containerStatuses: [` + done + `]`, ""},
		"reboot":   {`phase: Failed, reason: Terminated, containerStatuses: [` + done + `]`, ""},
		"evicted":  {`phase: Failed, reason: Evicted, message: low on memory`, "low on memory"},
	}
	l := newRealLab(t)
	l.addNode("status", nil)
	for name, c := range cases {
		l.createPod("status", "status-"+name, spec, c.status)
	}

	pods := l.nodePods("status").Pods
	if len(pods) != len(cases) {
		t.Fatalf("got the pods %+v", pods)
	}
	for _, p := range pods {
		var table metav1.Table
		body, err := l.admin.CoreV1().RESTClient().Get().Namespace("default").Resource("pods").Name(p.Name).
			SetHeader("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io").DoRaw(t.Context())
		if err != nil || json.Unmarshal(body, &table) != nil {
			t.Fatalf("%v: %s", err, body)
		}
		status, reason := table.Rows[0].Cells[2], cases[strings.TrimPrefix(p.Name, "status-")].reason
		if p.Status != status || p.Reason != reason || p.Failing != (reason != "") {
			t.Errorf("got %+v, want status %q and reason %q", p, status, reason)
		}
	}
}
