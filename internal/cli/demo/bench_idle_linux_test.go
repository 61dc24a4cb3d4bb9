package demo

import (
	"context"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/store"
)

// BenchmarkIdle measures a manager that only monitors a cluster of five nodes, with and without sampling.
func BenchmarkIdle(b *testing.B) {
	for b.Loop() {
		f := newIdleFleet(b, 5, 1)
		without, with := f.measure(135 * time.Second) // River stops after two idle minutes
		b.ReportMetric(without, "%-without-sampling")
		b.ReportMetric(with, "%-of-a-core(<0.5)")
	}
}

// BenchmarkUsageSampling measures what samples and pod lists add for 1,000 nodes in 50 clusters. Health checks
// run only at the start: with the simulator, those of two managers would saturate two cores and hide the difference.
func BenchmarkUsageSampling(b *testing.B) {
	for b.Loop() {
		without, with := newIdleFleet(b, 20, 50).measure(2*time.Minute, "LOOK_EVERY=1h")
		b.ReportMetric(without, "%-without-sampling")
		b.ReportMetric(with-without, "%-of-a-core-added(<5)")
	}
}

const idlePodsPerNode = 20

// idleFleet is a running simulated cluster, and the data directory of its stopped manager.
type idleFleet struct {
	*runner
	b        *testing.B
	binary   string
	clusters []string
}

// newIdleFleet installs one cluster, and records it several times, because installing 1,000 nodes takes too long.
// The manager connects to each copy of a node separately.
func newIdleFleet(b *testing.B, nodes, clusters int) *idleFleet {
	f := &idleFleet{b: b, binary: filepath.Join(b.TempDir(), "talos-manager"), clusters: []string{clusterName}}
	buildBinary(b, f.binary)
	o := Options{Servers: nodes, Speed: 20, Dir: b.TempDir(), Expose: true}.withDefaults()
	sim, world, err := startSimulator(o)
	f.must(err)
	b.Cleanup(sim.Close)
	f.runner, _ = serveOnSimulator(b, f.binary, o, sim, world, "SAMPLE_EVERY=0")
	defer f.stop()

	ctx, cancel := context.WithTimeout(b.Context(), 10*time.Minute)
	defer cancel()
	f.must(f.addAccounts(ctx))
	_, err = f.createCluster(ctx)
	f.must(err)
	operations, err := f.startInstalls(ctx)
	f.must(err)
	f.must(f.waitForOperations(ctx, operations))
	f.addPods(ctx)
	f.stop()
	f.copyCluster(ctx, clusters-1)
	return f
}

func (f *idleFleet) addPods(ctx context.Context) {
	text, err := f.client.Kubeconfig(ctx, clusterName)
	f.must(err)
	config, err := clientcmd.RESTConfigFromKubeConfig(text)
	f.must(err)
	config.Dial, config.QPS = f.sim.Dial, -1
	pods := kubernetes.NewForConfigOrDie(config).CoreV1().Pods("default")

	container := corev1.Container{Name: "app", Image: "app"}
	for i := range 60 { // real pods have several kB
		container.Env = append(container.Env, corev1.EnvVar{Name: fmt.Sprint("V", i), Value: strings.Repeat("x", 50)})
	}
	for i := range idlePodsPerNode * f.opts.Servers {
		node, _, _ := strings.Cut(f.inventory.machines[i/idlePodsPerNode].Name, ".")
		_, err := pods.Create(ctx, &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("app-", i)},
			Spec: corev1.PodSpec{
				NodeName: node, Containers: []corev1.Container{container},
				Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
			},
		}, metav1.CreateOptions{})
		f.must(err)
	}
}

func (f *idleFleet) copyCluster(ctx context.Context, copies int) {
	values := map[string]string{"data-dir": filepath.Join(f.opts.Dir, "data"), "host": f.url, "password": f.password}
	settings, err := app.Read(values, func(string) string { return "" }, "")
	f.must(err)
	a, err := app.New(ctx, settings, app.Options{Log: slog.New(slog.DiscardHandler), Dial: f.sim.Dial})
	f.must(err)
	defer a.Close()
	f.must(a.Store.RemoveToken(ctx, "demo")) // each manager creates it again
	account, err := a.Store.CreateAccount(ctx, fleet.Account{Name: "copies", Provider: fleet.Manual})
	f.must(err)
	c, err := a.Store.Cluster(ctx, clusterName)
	f.must(err)
	nodes, err := a.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID})
	f.must(err)
	rules, err := a.Store.Rules(ctx, c.ID)
	f.must(err)

	for i := range copies {
		c.ID, c.Name = "", fmt.Sprint("copy-", i)
		c, err = a.Store.CreateCluster(ctx, c)
		f.must(err)
		f.clusters = append(f.clusters, c.Name)
		for _, r := range rules { // the copies share their nodes, so they must agree on the labels
			r.ID, r.Name, r.ClusterID = "", "", c.ID
			_, err = a.Store.CreateRule(ctx, r)
			f.must(err)
		}
		for _, n := range nodes {
			name := c.Name + "-" + n.Name
			s, err := a.Store.AddServer(ctx, fleet.Server{
				AccountID: account.ID, Provider: fleet.Manual, ProviderID: name, Name: name, IPv4: n.IPv4,
				Architecture: n.Architecture,
			})
			f.must(err)
			n.Assignment.ClusterID, n.Assignment.Hostname = c.ID, n.Hostname()
			_, err = a.Store.Assign(ctx, s.ID, n.Assignment)
			f.must(err)
			f.must(a.Store.SetState(ctx, s.ID, fleet.Known, fleet.Ready))
		}
	}
}

// measure runs two managers side by side at the real pace, and returns the percentage of a core that each uses.
func (f *idleFleet) measure(settle time.Duration, env ...string) (without, with float64) {
	const period = 3 * time.Minute // of the pod list
	_, off := f.serveCopy(append(env, "SAMPLE_EVERY=0"))
	sampling, on := f.serveCopy(append(env, "SAMPLE_EVERY=1m"))
	time.Sleep(settle)
	offBefore, onBefore := off.cpuTime(), on.cpuTime()
	time.Sleep(period)
	without = 100 * float64(off.cpuTime()-offBefore) / float64(period)
	with = 100 * float64(on.cpuTime()-onBefore) / float64(period)

	for _, name := range f.clusters {
		u, err := sampling.client.ClusterUsage(f.b.Context(), name)
		f.must(err)
		hasPods := u.Pods != nil && *u.Pods >= idlePodsPerNode*f.opts.Servers
		if u.CPU.Used == nil || u.Unsampled > 0 || !hasPods {
			f.b.Fatalf("cluster %s: %d nodes have no sample, all pods are listed: %t", name, u.Unsampled, hasPods)
		}
	}
	off.recordPeakMemory("MB-without-sampling")
	on.recordPeakMemory("MB")
	for _, m := range append(off.measurements, on.measurements...) {
		f.b.ReportMetric(m.value, m.name)
	}
	return without, with
}

func (f *idleFleet) serveCopy(env []string) (*runner, *meter) {
	o := f.opts
	o.Dir, o.Speed = f.b.TempDir(), 1
	f.must(exec.Command("cp", "-a", filepath.Join(f.opts.Dir, "data"), o.Dir).Run()) // keeps the key's file mode
	r, pid := serveOnSimulator(f.b, f.binary, o, f.sim, f.inventory, env...)
	f.b.Cleanup(r.stop)
	return r, &meter{b: f.b, pid: pid}
}

func (f *idleFleet) must(err error) {
	f.b.Helper()
	if err != nil {
		f.b.Fatal(err)
	}
}
