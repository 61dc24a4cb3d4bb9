package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
	"github.com/talos-manager/talos-manager/internal/manage"
)

type capacityLab struct {
	*lab
	t       *testing.T
	cluster fleet.Cluster
}

func newCapacityLab(t *testing.T) capacityLab {
	l := newLab(t)
	c, err := l.Store.Cluster(t.Context(), l.installCluster(t).ID)
	must(t, err)
	l.app.Manager.RefreshBills(t.Context())
	return capacityLab{l, t, c}
}

func (l capacityLab) listLater() {
	time.Sleep(l.Operations.Paced(15 * time.Minute))
	must(l.t, l.ListPods(l.t.Context()))
}

// want checks that the description of each cause contains one of texts, and that all causes are mere warnings.
func (l capacityLab) want(texts ...string) []condition.Cause {
	l.t.Helper()
	all, err := manage.LoadHealthCauses(l.t.Context(), l.Store, l.cluster)
	must(l.t, err)
	if got := describeCauses(all); !slices.EqualFunc(got, texts, strings.Contains) {
		l.t.Fatalf("got the causes %q, want %q", got, texts)
	}
	if slices.ContainsFunc(all, func(c condition.Cause) bool { return c.Urgent || c.Code != "" }) {
		l.t.Errorf("a cause is urgent or changes the state: %+v", all)
	}
	return all
}

// addLargePod creates a pod that takes more than half of a worker.
func (l capacityLab) addLargePod(name string) {
	api := l.adminClient(l.t, l.cluster).CoreV1()
	n, err := api.Nodes().Get(l.t.Context(), "worker-1", metav1.GetOptions{})
	must(l.t, err)
	cpu := resource.NewMilliQuantity(n.Status.Allocatable.Cpu().MilliValue()*6/10, resource.DecimalSI)
	p := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "nginx"}}}}
	p.Name, p.Spec.Containers[0].Resources.Requests = name, corev1.ResourceList{"cpu": *cpu}
	_, err = api.Pods("default").Create(l.t.Context(), p, metav1.CreateOptions{})
	must(l.t, err)
}

func (l capacityLab) setPool(change client.WorkerGroupChange) {
	plan, err := l.app.Pools.Preview(l.t.Context(), "prod", "web", change)
	must(l.t, err)
	_, err = l.app.Pools.Set(l.t.Context(), "test", "prod", "web", plan.Change)
	must(l.t, err)
}

func TestCapacityWarningsFollowPodsAndPools(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newCapacityLab(t)
		worker := l.server(t, "worker-1")
		l.listLater()
		l.want()

		l.addLargePod("a")
		l.listLater()
		causes := l.want("Pod default/a would not fit on other nodes if worker-1 failed | Add workers: " +
			"server create --cluster prod --type " + worker.Product + " --location " + worker.Location + " --count 1")
		if !strings.Contains(causes[0].Meaning, " EUR per month") {
			t.Errorf("no price in %q", causes[0].Meaning)
		}
		must(t, l.app.Manager.SetPrecautionDismissed(t.Context(), "test", l.cluster, fleet.PrecautionHeadroom, true))
		l.want()

		l.setPool(client.WorkerGroupChange{Type: worker.Product, Locations: []string{worker.Location}, Add: []string{worker.ID}})
		l.addLargePod("b")
		l.addLargePod("c")
		l.listLater()
		causes = l.want("2 pods, such as default/b, stay Pending: Insufficient cpu | Scale web to 3: pool scale prod web --count 3")
		if !strings.Contains(causes[0].Meaning, " CPU and 0 B of memory") {
			t.Errorf("no requests in %q", causes[0].Meaning)
		}
		lists, err := l.Store.PodLists(t.Context())
		if count := lists[l.cluster.ID].Warning(fleet.NoHeadroom).ScaleUp.Count; err != nil || count != 4 {
			t.Errorf("headroom for three large pods takes %d workers, want 4: %v", count, err)
		}
		report, err := l.Checkup(t.Context(), l.cluster)
		if err != nil || len(report.Problems()) > 0 {
			t.Errorf("the health check fails: %v, %q", err, report.Problems())
		}
		l.setPool(client.WorkerGroupChange{Count: new(4)})
		l.want("pool show prod web") // the earlier command would now shrink it

		pods := l.adminClient(t, l.cluster).CoreV1().Pods("default")
		must(t, pods.Delete(t.Context(), "b", metav1.DeleteOptions{}))
		must(t, pods.Delete(t.Context(), "c", metav1.DeleteOptions{}))
		l.listLater()
		l.want()
	})
}

func TestAFillingDiskIsAWarningWhileTheDataIsCurrent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newCapacityLab(t)
		for i := range uint64(30) { // 96 GB a day, with 271 left in the end
			space := usage.Space{Used: (100 + i) * 1e9, Size: 400e9}
			sample := usage.Reading{Memory: space, Disk: space, Ephemeral: space}.Since(usage.Reading{})
			at := time.Now().Add(-time.Duration(29-i) * 15 * time.Minute)
			must(t, l.Store.SaveUsage(t.Context(), l.cluster.ID, at, map[string]usage.Sample{l.server(t, "worker-1").ID: sample}))
		}
		const warning = "the disk of worker-1 fills within 3 days"
		l.listLater()
		l.want(warning)

		l.Store.SetSampleInterval(0)
		dials := l.dials.Load()
		l.listLater()
		l.want()
		if l.dials.Load() != dials {
			t.Error("pods were listed although sampling is off")
		}
		l.Store.SetSampleInterval(time.Minute)
		l.want(warning)
		time.Sleep(time.Minute)
		l.want()
	})
}
