package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/talos-manager/talos-manager/internal/base/wait"
)

const appsNamespace = metav1.NamespaceDefault

// applications is a production cluster on real Kubernetes that runs testdata/applications.yaml.
type applications struct {
	*clusterModel
	api     *kubernetes.Clientset
	volumes map[types.UID]dataVolume // all that were Bound, and that the user has not given up
	findings
}

// replicas is the number of pods of each application.
var replicas = map[string]int{"web": 2, "files": 1, "queue": 3, "database": 2}

// newApplications creates the cluster, with three control planes and a pool of two, and deploys the applications.
func newApplications(l *lifecycle) *applications {
	a := &applications{clusterModel: l.clusters[0], volumes: map[types.UID]dataVolume{}}
	l.step("up for production", func() {
		a.upForProduction(3, "flannel")
		a.scale(2)
	})
	a.api = l.real.admin(a.name)

	var operator sync.WaitGroup
	l.t.Cleanup(operator.Wait)
	operator.Go(func() { a.runDatabaseOperator(l.t.Context()) })
	a.step("deploy the applications", func() {})
	return a
}

// step is like lifecycle.step. It also checks the applications' invariants, and then repairs them as a user would.
func (a *applications) step(name string, run func()) {
	a.lifecycle.step(name, func() {
		defer a.endStep(a.t, name)
		stopWatching := a.watchBudgets()
		defer stopWatching()
		run()
		a.settle()
		stopWatching()
		a.checkVolumes()

		a.deploy()
		a.awaitApplications()
		a.trackVolumes()
	})
}

// deploy creates whatever the applications lack.
func (a *applications) deploy() {
	manifests, err := filepath.Abs("testdata/applications.yaml")
	a.must(err)
	for _, m := range a.machines(a.planePattern()) {
		a.createLocalVolume("queue", m)
	}
	a.kubectl("apply", "--server-side", "--validate=false", "-f", manifests)
}

// awaitApplications waits until all pods run and the web application answers. If a pod stays Pending meanwhile, status
// must say so.
func (a *applications) awaitApplications() {
	began := time.Now()
	a.await(func() error {
		for app, want := range replicas {
			if time.Since(began) > statusDelay && a.isStuck(app) {
				a.checkStatus(0, app)
				a.detachFromDeletedServers()
			}
			if got := len(a.podsWhere("app="+app, isHealthy)); got != want {
				return fmt.Errorf("%s has %d healthy pods, want %d:\n%s", app, got, want, a.describePods(app))
			}
		}
		if len(a.podsWhere("role=primary", isHealthy)) != 1 {
			return fmt.Errorf("the database has no primary:\n%s", a.describePods("database"))
		}
		return a.newWebClient().get(a.t.Context())
	})
}

func (a *applications) podsWhere(selector string, matches func(corev1.Pod) bool) []corev1.Pod {
	all, err := a.api.CoreV1().Pods(appsNamespace).List(a.t.Context(), metav1.ListOptions{LabelSelector: selector})
	a.must(err)
	return slices.DeleteFunc(all.Items, func(p corev1.Pod) bool { return !matches(p) })
}

func (a *applications) isPending(app string) bool {
	return len(a.podsWhere("app="+app, func(p corev1.Pod) bool { return p.Status.Phase == corev1.PodPending })) > 0
}

// isStuck reports whether a pod has been Pending for longer than status may take. Scheduling it restarts that time.
func (a *applications) isStuck(app string) bool {
	return len(a.podsWhere("app="+app, func(p corev1.Pod) bool {
		isRecent := func(c corev1.PodCondition) bool { return time.Since(c.LastTransitionTime.Time) < statusDelay }
		isNew := time.Since(p.CreationTimestamp.Time) < statusDelay
		return p.Status.Phase == corev1.PodPending && !isNew && !slices.ContainsFunc(p.Status.Conditions, isRecent)
	})) > 0
}

func (a *applications) describePods(app string) (text string) {
	for _, p := range a.podsWhere("app="+app, func(p corev1.Pod) bool { return !isHealthy(p) }) {
		text += fmt.Sprintf("%s is %s on node %q: %v\n", p.Name, p.Status.Phase, p.Spec.NodeName, p.Status.Conditions)
	}
	return text
}

// isHealthy reports whether a pod counts for its PDB.
func isHealthy(p corev1.Pod) bool {
	return p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// runDatabaseOperator keeps the database's primary on a healthy pod whose node is not cordoned.
func (a *applications) runDatabaseOperator(ctx context.Context) {
	for ctx.Err() == nil {
		if err := a.switchOver(ctx); err != nil && ctx.Err() == nil { // as during an etcd restore
			wait.Sleep(ctx, time.Second)
		}
		wait.Sleep(ctx, 200*time.Millisecond)
	}
}

func (a *applications) switchOver(ctx context.Context) error {
	pods := a.api.CoreV1().Pods(appsNamespace)
	all, err := pods.List(ctx, metav1.ListOptions{LabelSelector: "app=database"})
	if err != nil {
		return err
	}
	cordoned, err := a.api.CoreV1().Nodes().List(ctx, metav1.ListOptions{FieldSelector: "spec.unschedulable=true"})
	if err != nil {
		return err
	}
	isPrimary := func(p corev1.Pod) bool { return p.Labels["role"] == "primary" }
	candidates := slices.DeleteFunc(slices.Clone(all.Items), func(p corev1.Pod) bool {
		return !isHealthy(p) || slices.ContainsFunc(cordoned.Items, func(n corev1.Node) bool { return n.Name == p.Spec.NodeName })
	})
	if len(candidates) == 0 {
		return nil
	}

	setRole := func(p corev1.Pod, role string) error {
		patch := fmt.Appendf(nil, `{"metadata": {"labels": {"role": %q}}}`, role)
		_, err := pods.Patch(ctx, p.Name, types.MergePatchType, patch, metav1.PatchOptions{})
		return err
	}
	// The old primary steps down in the next round, so that the PDB always covers a healthy pod.
	i := slices.IndexFunc(candidates, isPrimary)
	if i < 0 {
		return setRole(candidates[0], "primary")
	}
	for _, p := range all.Items {
		if isPrimary(p) && p.Name != candidates[i].Name {
			return setRole(p, "standby")
		}
	}
	return nil
}
