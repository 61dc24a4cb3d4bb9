package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode"
)

// inBackground runs f until stop is called, which waits for it and may be called again.
func (l *lifecycle) inBackground(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	return func() { cancel(); running.Wait() }
}

// watchBudgets reports each pod that stops although its PDB needs it, unless a fault has hit its node. Kubernetes
// notices a reset or a deletion late or never, so a pod counts only while the simulator runs its node.
func (a *applications) watchBudgets() (stop func()) {
	all, err := a.api.CoreV1().Pods(appsNamespace).List(a.t.Context(), metav1.ListOptions{})
	a.must(err)
	events, err := a.api.CoreV1().Pods(appsNamespace).Watch(a.t.Context(), metav1.ListOptions{
		ResourceVersion: all.ResourceVersion,
	})
	a.must(err)
	pods := map[types.UID]corev1.Pod{}
	for _, p := range all.Items {
		pods[p.UID] = p
	}

	return a.inBackground(func(ctx context.Context) {
		defer events.Stop()
		for running := a.runningPods(pods); ; {
			select {
			case <-ctx.Done():
				return
			case <-time.After(50 * time.Millisecond):
			case e := <-events.ResultChan():
				p, ok := e.Object.(*corev1.Pod)
				if !ok {
					a.checkWatchMayEnd(ctx)
					return
				}
				if pods[p.UID] = *p; e.Type == watch.Deleted {
					delete(pods, p.UID)
				}
			}
			before := running
			running = a.runningPods(pods)
			for _, p := range before {
				runs := slices.ContainsFunc(running, func(other corev1.Pod) bool { return other.UID == p.UID })
				if !runs && !a.isFaulty(p.Spec.NodeName) {
					a.checkBudgetsOf(ctx, p, running)
				}
			}
		}
	})
}

// checkWatchMayEnd keeps a broken watch from passing unnoticed. Only an etcd restore restarts the API server.
func (a *applications) checkWatchMayEnd(ctx context.Context) {
	if ctx.Err() == nil && !a.isFaulty(a.name+"-control-plane-1") {
		a.t.Error("the watch of the applications' pods has ended")
	}
}

func (a *applications) runningPods(all map[types.UID]corev1.Pod) (running []corev1.Pod) {
	nodes := a.sim.Nodes()
	for _, p := range all {
		isItsNode := func(n talosnode.State) bool { return n.Machine.Name == p.Spec.NodeName }
		if isHealthy(p) && slices.ContainsFunc(nodes, isItsNode) {
			running = append(running, p)
		}
	}
	return running
}

// checkBudgetsOf reads the PDBs anew, because deleting one is how the user overrides it.
func (a *applications) checkBudgetsOf(ctx context.Context, stopped corev1.Pod, running []corev1.Pod) {
	budgets, err := a.api.PolicyV1().PodDisruptionBudgets(appsNamespace).List(context.WithoutCancel(ctx), metav1.ListOptions{})
	if err != nil {
		a.t.Errorf("read the PDBs: %v", err)
		return
	}
	for _, b := range budgets.Items {
		selector, left := labels.SelectorFromSet(b.Spec.Selector.MatchLabels), 0
		for _, p := range running {
			if selector.Matches(labels.Set(p.Labels)) {
				left++
			}
		}
		if need := b.Spec.MinAvailable.IntValue(); selector.Matches(labels.Set(stopped.Labels)) && left < need {
			a.report(budgetsHold, b.Name, "%s stopped on %s, which left %d of the %d pods that it needs",
				stopped.Name, stopped.Spec.NodeName, left, need)
		}
	}
}

// maintain runs a reboot, an upgrade or a roll. Until an injected fault begins, it must finish without the user, and the
// web application must answer throughout.
func (a *applications) maintain(action func()) {
	web := a.newWebClient()
	a.onFailure = func(out string) {
		if !a.hadFault.Load() {
			a.report(maintenanceFinishes, a.name, "%s", out)
		}
	}
	defer func() { a.onFailure = nil }()

	defer a.inBackground(func(ctx context.Context) {
		for ; ctx.Err() == nil; wait.Sleep(ctx, 20*time.Millisecond) {
			if err := web.get(ctx); err != nil && ctx.Err() == nil && !a.hadFault.Load() {
				a.report(webAnswers, "web", "%v, while %v", err, a.activeWork())
			}
		}
	})()
	action()
	a.settle()
}

// cancelOperations gives up all work, such as an operation that needs input.
func (a *applications) cancelOperations() {
	active, err := a.manager.client.Operations(a.t.Context(), client.OperationFilter{States: []string{"active"}})
	a.must(err)
	for _, op := range active.Items {
		if op.Parent == "" {
			a.start(binaryPath(a.t), "operation", "cancel", op.ID)() // it may just have ended
		}
	}
	a.settle()
}

// webClient calls the web application through its load balancer.
type webClient struct {
	url  string
	http http.Client
}

func (a *applications) newWebClient() *webClient {
	var address string
	a.await(func() error {
		s, err := a.api.CoreV1().Services(appsNamespace).Get(a.t.Context(), "web", metav1.GetOptions{})
		if a.must(err); len(s.Status.LoadBalancer.Ingress) == 0 {
			return errors.New("the Service web has no load balancer")
		}
		address = net.JoinHostPort(s.Status.LoadBalancer.Ingress[0].IP, "8080")
		return nil
	})
	transport := &http.Transport{DialContext: a.sim.World.Net.DialContext, DisableKeepAlives: true}
	return &webClient{"http://" + address, http.Client{Transport: transport, Timeout: waitTimeout}}
}

// get connects twice if necessary, as browsers do: a connection can cross the restart of a simulated kubelet. A request
// that reaches a dead pod is not repeated.
func (w *webClient) get(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, w.url, nil)
	if err != nil {
		return err
	}
	response, err := w.http.Do(request)
	if err != nil {
		response, err = w.http.Do(request)
	}
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s", w.url, response.Status)
	}
	return errors.Join(err, response.Body.Close())
}

// statusDelay is how long status may take to name a Pending application: 20 of the manager's checks, and more than a
// quarter of an hour in simulated time.
const statusDelay = 20 * checkInterval

// checkStatus reports each application of which status names no object, such as default/web-1, within a time.
func (a *applications) checkStatus(within time.Duration, apps ...string) {
	for deadline := time.Now().Add(within); len(apps) > 0; time.Sleep(2 * checkInterval) {
		isLate := time.Now().After(deadline)
		status := a.cli("status")
		apps = slices.DeleteFunc(slices.Clone(apps), func(app string) bool {
			return regexp.MustCompile(appsNamespace + `/\S*` + app).MatchString(status)
		})
		if isLate {
			for _, app := range apps {
				a.report(statusTells, app, "%s", status)
			}
			return
		}
	}
}
