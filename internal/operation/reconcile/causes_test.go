package reconcile_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// causeLab is a lab with a healthy cluster of three control planes and a worker.
type causeLab struct {
	*lab
	t       *testing.T
	cluster fleet.Cluster
}

func newCauseLab(t *testing.T) *causeLab {
	t.Helper()
	l := &causeLab{lab: newLab(t), t: t}
	l.cluster = l.installCluster(t, "control-plane-2", "control-plane-3")
	time.Sleep(2 * time.Second) // four simulated minutes, for the last member of etcd to get its vote
	l.wantNoCause("after the install")
	return l
}

func (l *causeLab) causes() []condition.Cause {
	l.t.Helper()
	all, err := manage.LoadCauses(l.t.Context(), l.Store, "")
	must(l.t, err)
	return all
}

func (l *causeLab) reload() fleet.Cluster {
	l.t.Helper()
	c, err := l.Store.Cluster(l.t.Context(), l.cluster.ID)
	must(l.t, err)
	return c
}

func (l *causeLab) condition() condition.Cluster {
	l.t.Helper()
	status, err := manage.LoadFleetStatus(l.t.Context(), l.Store)
	must(l.t, err)
	nodes, err := l.Store.Servers(l.t.Context(), store.ServerFilter{ClusterID: l.cluster.ID, IncludeMissing: true})
	must(l.t, err)
	return status.ClusterCondition(l.reload(), nodes)
}

// round runs the checks once, and returns the causes. It fails the test if a cause breaks a rule that holds in every situation.
func (l *causeLab) round(when string) []condition.Cause {
	l.t.Helper()
	time.Sleep(time.Second)
	_ = l.ReconcileNodes(l.t.Context()) // fails while Kubernetes is silent
	_, err := l.Checkup(l.t.Context(), l.reload())
	must(l.t, err)

	all := l.causes()
	for _, c := range all {
		if len(c.Remedies) == 0 && c.Kind != condition.KindCertificate {
			l.t.Errorf("%s: %q has no remedy", when, c.Fact)
		}
		for _, r := range c.Remedies {
			if c.Remedies[0].LosesData && !r.LosesData {
				l.t.Errorf("%s: %q comes before %q", when, c.Remedies[0].Command, r.Command)
			}
			for _, name := range append(r.Servers, r.Target) {
				if (r.Action == "server power" && r.Args[0] != "off" || r.Action == "server reboot") && new(l.server(l.t, name)).IsLost() {
					l.t.Errorf("%s: %q starts a lost server", when, r.Command)
				}
			}
		}
	}
	if cond := l.condition(); len(all) == 0 && cond.Level != condition.OK && cond.Level != condition.Working {
		l.t.Errorf("%s: the cluster is %q (%s), and there is no cause", when, cond.Word, cond.Reason)
	}
	return all
}

func (l *causeLab) wantNoCause(when string) {
	l.t.Helper()
	var all []condition.Cause
	for range maxRounds {
		if all = l.round(when); len(all) == 0 {
			return
		}
	}
	l.t.Fatalf("%s: there still is %q", when, describeCauses(all))
}

// wantCause runs rounds until the worst cause matches want, which is a prefix of describeCause's text, and returns all causes.
func (l *causeLab) wantCause(when, want string) (all []condition.Cause) {
	l.t.Helper()
	for range maxRounds {
		if all = l.round(when); len(all) > 0 && strings.HasPrefix(describeCause(all[0]), want) {
			return all
		}
	}
	l.t.Errorf("%s: got %q, want %q", when, describeCauses(all), want)
	return all
}

func describeCause(c condition.Cause) string {
	text := c.Impact + ": " + c.Fact
	if len(c.Remedies) > 0 {
		text += " | " + c.Remedies[0].Label + ": " + strings.TrimPrefix(c.Remedies[0].Command, "talos-manager ")
	}
	return text
}

func describeCauses(all []condition.Cause) (texts []string) {
	for _, c := range all {
		texts = append(texts, describeCause(c))
	}
	return texts
}

func (l *causeLab) runOperation(v verb.Verb, target, options string) {
	l.t.Helper()
	op, err := l.app.Operations.Start(l.t.Context(), "anna", v.Kind, target, []byte(options))
	must(l.t, err)
	if op = workflowtest.Await(l.t, l.Store, op.ID, time.Hour, workflowtest.IsFinal); op.State != fleet.Succeeded {
		l.t.Fatalf("%s is %s at %q: %s", v.Kind, op.State, op.Step, op.Error)
	}
}

// Each of the following methods breaks something, and returns the function that repairs it.

func (l *causeLab) cutPower(names ...string) func() {
	for _, name := range names {
		l.machine(l.t, name).CutPower()
	}
	return func() {
		for _, name := range names {
			l.machine(l.t, name).PowerOn()
		}
	}
}

func (l *causeLab) hang(name string) func() {
	m := l.machine(l.t, name)
	m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
	m.Reset()
	return resetWithoutFaults(m)
}

func (l *causeLab) breakKubelet() func() {
	m := l.machine(l.t, "worker-1")
	m.SetFaults(func(f *world.Faults) { f.KubeletDies = true })
	node, err := l.Operations.Connect(l.t.Context(), l.server(l.t, m.Name))
	must(l.t, err)
	defer node.Close()
	config, err := node.MachineConfig(l.t.Context())
	must(l.t, err)
	must(l.t, node.ApplyWithoutReboot(l.t.Context(), config)) // restarts the kubelet
	return resetWithoutFaults(m)
}

func resetWithoutFaults(m *world.Machine) func() {
	return func() {
		m.SetFaults(func(f *world.Faults) { *f = world.Faults{} })
		m.Reset()
	}
}

func (l *causeLab) fillDisk(name string) func() {
	m := l.machine(l.t, name)
	m.SetFaults(func(f *world.Faults) { f.DiskUsedPercent = 97 })
	return func() { m.SetFaults(func(f *world.Faults) { f.DiskUsedPercent = 0 }) }
}

func (l *causeLab) giveUp(name string) func() {
	s, powerOn := l.server(l.t, name), l.cutPower(name)
	must(l.t, l.Store.SetState(l.t.Context(), s.ID, s.State, fleet.Unhealthy)) // a Ready worker is not lost
	must(l.t, l.Store.SetLost(l.t.Context(), s.ID, s.NewLostRecord(time.Now())))
	return func() {
		must(l.t, l.Store.SetLost(l.t.Context(), s.ID, fleet.LostRecord{}))
		powerOn()
	}
}

func (l *causeLab) block(talos, kubernetes bool) func() {
	l.blockTalos.Store(talos)
	l.blockKubernetes.Store(kubernetes)
	return func() { l.block(false, false) }
}

func (l *causeLab) setEndpoint(endpoint string) func() {
	old := l.reload()
	changed := old
	changed.Endpoint = endpoint
	must(l.t, l.Store.PatchCluster(l.t.Context(), old, changed))
	return func() { l.setEndpoint(old.Endpoint) }
}

func (l *causeLab) failProvider(status int, code string) func() {
	l.sim.Cloud.Inject(hetzner.Fault{Times: -1, Status: status, Code: code})
	_ = l.SyncAll(l.t.Context()) // fails
	return func() {
		l.sim.Cloud.ClearFaults()
		must(l.t, l.SyncAll(l.t.Context()))
	}
}

func (l *causeLab) fillEtcd() func() {
	l.machine(l.t, "control-plane-1").SetFaults(func(f *world.Faults) { f.EtcdFull = 1 })
	return func() {
		l.runOperation(verb.Defragment, "prod", "{}")
		l.wantCause("defragmented", "rejects writes: The etcd database has been full | Disarm alarm")
		_, err := l.Operations.Etcd.DisarmAlarms(l.t.Context(), "anna", "prod")
		must(l.t, err)
	}
}

func (l *causeLab) ageBackup() func() {
	plan := fleet.BackupPlan{ClusterID: l.cluster.ID, Destination: l.t.TempDir(), Interval: 6 * time.Hour}
	must(l.t, l.Store.SetBackupPlan(l.t.Context(), plan))
	must(l.t, l.Store.AddBackup(l.t.Context(), fleet.Backup{ID: fleet.NewID(), ClusterID: l.cluster.ID, At: time.Now().Add(-26 * time.Hour)}))
	return func() {
		must(l.t, l.Store.AddBackup(l.t.Context(), fleet.Backup{ID: fleet.NewID(), ClusterID: l.cluster.ID, At: time.Now()}))
	}
}

// Each situation has exactly one cause, which ends with it.
func TestSituationsAndTheirCauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCauseLab(t)
		wrongEndpoint := "https://" + l.server(t, "worker-1").IPv4 + ":6443"
		for _, tc := range []struct {
			why   string
			begin func() (end func())
			want  string
		}{
			{
				"a worker is off", func() func() { return l.cutPower("worker-1") },
				"is running with one node fewer: worker-1 has been powered off | Power it on: server poweron worker-1",
			},
			{
				"the control plane behind the endpoint is off", func() func() { return l.cutPower("control-plane-1") },
				"is up, but kubectl cannot connect: control-plane-1 has been powered off | Power it on",
			},
			{
				"two control planes are off", func() func() { return l.cutPower("control-plane-2", "control-plane-3") },
				"is down: control-plane-2 and control-plane-3 have been powered off | Power both on: server poweron control-plane-2 control-plane-3",
			},
			{
				"a worker is on and silent", func() func() { return l.hang("worker-1") },
				"is running with one node fewer: worker-1 has been unreachable | Restart it: server reboot worker-1 --hard",
			},
			{
				"the network to the cluster is cut", func() func() { return l.block(true, true) },
				"is unreachable: Talos Manager has been unable to reach any of its nodes | Check again: cluster health prod",
			},
			{
				"the port of Talos is closed", func() func() { return l.block(true, false) },
				"is running: Talos Manager has been unable to reach its control planes | Check again",
			},
			{
				"the port of Kubernetes is closed", func() func() { return l.block(false, true) },
				"is down: The Kubernetes API has been unreachable | Check again",
			},
			{
				"a kubelet does not start after a change", l.breakKubelet,
				"is running with one node fewer: worker-1 has not been Ready | View logs of kubelet: node logs worker-1 kubelet",
			},
			{
				"a disk is full", func() func() { return l.fillDisk("worker-1") },
				"is at risk: The disk of worker-1 is 97 % full | View worker-1",
			},
			{
				"the database of etcd is full", l.fillEtcd,
				"rejects writes: The etcd database has been full | Defragment etcd: etcd defragment prod",
			},
			{
				"the endpoint is wrong", func() func() { return l.setEndpoint(wrongEndpoint) },
				"is up, but kubectl cannot connect: The endpoint " + wrongEndpoint + " has been unreachable | Change endpoint",
			},
			{
				"a node was drained and forgotten", func() func() {
					l.runOperation(verb.Drain, "worker-1", `{"yes": true, "pods": "leave"}`)
					return func() { l.runOperation(verb.Uncordon, "worker-1", "{}") }
				},
				"is up, but one node is cordoned: worker-1 has been cordoned | Uncordon it: server uncordon worker-1",
			},
			{
				"the provider is away", func() func() { return l.failProvider(503, "") },
				": Hetzner has been unreachable for account cloud | Check account",
			},
			{
				"the provider refuses the login", func() func() { return l.failProvider(401, "unauthorized") },
				": Hetzner has rejected the credentials of account cloud | Update credentials: account rotate cloud",
			},
			{
				"the last backup is old", l.ageBackup,
				"is running: There has been no backup | Back up now",
			},
			{
				"a server was given up as lost", func() func() { return l.giveUp("worker-1") },
				"is running with one node fewer: worker-1 was declared lost | Boot rescue on worker-1: server rescue worker-1",
			},
		} {
			end := tc.begin()
			if all := l.wantCause(tc.why, tc.want); len(all) > 1 {
				t.Errorf("%s: there are several causes: %q", tc.why, describeCauses(all))
			}
			end()
			l.wantNoCause(tc.why + ", and is repaired")
		}

		l.Operations.Now = func() time.Time { return time.Now().AddDate(11, 0, 0) }
		if got := describeCauses(l.round("the certificates have ended")); !slices.ContainsFunc(got, func(text string) bool {
			return strings.Contains(text, "The CA of Kubernetes expire") && strings.HasSuffix(text, "Rotate CA: cluster rotate-ca prod --api=kubernetes")
		}) {
			t.Errorf("the certificates have ended: got %q", got)
		}
		l.Operations.Now = time.Now

		l.sim.World.RemoveMachine(l.machine(t, "control-plane-2"))
		l.sim.World.RemoveMachine(l.machine(t, "control-plane-3"))
		must(t, l.SyncAll(t.Context()))
		l.wantCause("two control planes are gone",
			"is down: control-plane-2 and control-plane-3 have been missing | Sync accounts")
	})
}

// Any mix of faults has a cause, keeps the rules that round checks, and leaves no alarm behind.
func TestCausesUnderSeededFaults(t *testing.T) {
	tier.Integration(t, tier.Slow)
	synctest.Test(t, func(t *testing.T) {
		l := newCauseLab(t)
		faults := []func(name string) func(){func(name string) func() { return l.cutPower(name) }, l.hang, l.fillDisk, l.giveUp}
		for seed := range uint64(4) {
			random := rand.New(rand.NewPCG(seed, 0))
			names := []string{"control-plane-1", "control-plane-2", "control-plane-3", "worker-1"}
			random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
			when := fmt.Sprint("seed ", seed)

			var ends []func()
			for _, name := range names[:2+random.IntN(3)] {
				ends = append(ends, faults[random.IntN(len(faults))](name))
			}
			l.round(when)
			if len(l.round(when)) == 0 {
				t.Errorf("%s: there is no cause", when)
			}
			for _, end := range ends {
				end()
			}
			l.wantNoCause(when + ", repaired")
		}
	})
}

func TestPlannedWorkIsACauseOnlyWhenLate(t *testing.T) {
	tier.Integration(t, tier.Slow)
	synctest.Test(t, func(t *testing.T) {
		l := newCauseLab(t)
		must(t, l.app.Engine.Stop(t.Context()))                                         // operations are only recorded here, not run
		succeed := l.startFakeOperation(t, verb.Shutdown.Kind, "control-plane-1", "{}") // it is the endpoint, too
		l.cutPower("control-plane-1")
		for range maxRounds {
			if all := l.round("in time"); len(all) > 0 || l.condition().Word != "Shutting down" {
				t.Fatalf("in time: the cluster is %q, with %q", l.condition().Word, describeCauses(all))
			}
		}

		time.Sleep(verb.Shutdown.Duration)
		l.wantCause("late", "is up, but kubectl cannot connect: control-plane-1 has been down | View progress: operation show")
		succeed()
		if all := l.wantCause("done", "is up, but kubectl cannot connect: control-plane-1 has been powered off"); all[0].Meaning != "test powered it off. etcd cannot lose another member." {
			t.Errorf("it was switched off on purpose: %q", all[0].Meaning)
		}
	})
}

// The cluster's condition, its health and the alert say what the cause says. The alert is sent once, and ends only with the outage.
func TestConditionHealthAndAlertAgree(t *testing.T) {
	tier.Integration(t, tier.Slow)
	synctest.Test(t, func(t *testing.T) {
		l := newCauseLab(t)
		_, err := l.Store.CreateNotifier(t.Context(), fleet.Notifier{Name: "ops", Kind: fleet.Slack, Address: "https://chat.example.com/x"})
		must(t, err)
		var begun []fleet.Notice
		l.Send = func(_ context.Context, _ fleet.Notifier, notices, _ []fleet.Notice) error {
			begun = append(begun, notices...)
			return nil
		}
		l.cutPower("control-plane-2", "control-plane-3")
		for end := time.Now().Add(100 * time.Second); time.Now().Before(end); {
			l.round("off")
			must(t, l.Notify(t.Context()))
		}

		request, response := httptest.NewRequest("GET", "http://manager.sim/api/v1/clusters/prod/health", nil), httptest.NewRecorder()
		request.SetBasicAuth("admin", "x")
		l.app.Handler.ServeHTTP(response, request)
		var health client.ClusterHealth
		must(t, json.Unmarshal(response.Body.Bytes(), &health))
		if len(begun) != 1 || len(health.Causes) != 1 {
			t.Fatalf("the alerts are %+v, and the health is %s", begun, response.Body)
		}

		cause, alert, reported := l.causes()[0], begun[0], health.Causes[0]
		sentence, first := cause.Sentence(time.Now().UTC()), cause.Remedies[0]
		if cond := l.condition(); cond.Word != "No quorum" || cond.Reason+"." != sentence || reported.Sentence != sentence || alert.Text != sentence {
			t.Errorf("the cause says %q, the condition %q, the health %q and the alert %q", sentence, cond.Reason, reported.Sentence, alert.Text)
		}
		if reported.Remedies[0].Command != first.Command || alert.Command != first.Command || alert.Headline != "prod is down" || alert.Page != "/clusters/prod" || !alert.Urgent {
			t.Errorf("the cause offers %q, the health %+v and the alert %+v", first.Command, reported.Remedies[0], alert)
		}

		must(t, l.app.Engine.Stop(t.Context()))
		l.startFakeOperation(t, verb.Power.Kind, "control-plane-2", `{"state":"on"}`)
		must(t, l.Notify(t.Context()))
		notices, err := l.Store.Notices(t.Context())
		must(t, err)
		if c := l.causes()[0]; c.Level != condition.Working || c.OperationID == "" || c.Fact != "control-plane-2 has been starting" || !notices[0].Until.IsZero() {
			t.Errorf("while the remedy runs, the cause is %+v, and the alerts are %+v", c, notices)
		}
	})
}
