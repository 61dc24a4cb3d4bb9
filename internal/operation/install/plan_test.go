package install_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/provider/robot"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// lowBudgetDrivers returns Robot drivers with budgets in the store and fewer restarts than Robot allows.
type lowBudgetDrivers struct {
	*operationtest.Lab

	limit provider.Limit
}

// Driver implements manage.Drivers.
func (d lowBudgetDrivers) Driver(ctx context.Context, accountID string) (provider.Driver, error) {
	a, err := d.Store.Account(ctx, accountID)
	if err != nil || a.Provider != fleet.HetznerRobot {
		return d.New(a)
	}
	return lowBudgetDriver{robot.New(robot.Options{
		User: a.User, Password: a.Password, BaseURL: d.Sim.RobotURL(), HTTP: d.HTTP, ListVSwitchMembers: true, RetryInterval: d.WorldSecond(),
		Budget: accountBudget{d, accountID},
	}), d.limit}, nil
}

type lowBudgetDriver struct {
	*robot.Driver

	limit provider.Limit
}

// RescueCosts implements provider.CostEstimator.
func (d lowBudgetDriver) RescueCosts() []provider.RescueCost {
	all := d.Driver.RescueCosts()
	for i := range all {
		if all[i].Bottleneck {
			all[i].Limit = d.limit
		}
	}
	return all
}

// accountBudget keeps its budget in the store, as in production.
type accountBudget struct {
	d       lowBudgetDrivers
	account string
}

// Take implements provider.Budget.
func (b accountBudget) Take(ctx context.Context, group string, l provider.Limit) (time.Time, error) {
	if group == "robot POST /reset" {
		l = b.d.limit
	}
	return b.d.Store.TakeCall(ctx, b.account, group, l.Calls, l.Window, l.Refill, time.Now())
}

// MarkExhausted implements provider.Budget.
func (b accountBudget) MarkExhausted(ctx context.Context, group string, until time.Time) error {
	return b.d.Store.MarkCallsExhausted(ctx, b.account, group, until)
}

// restartOffsets returns the times of the restarts relative to the first.
func restartOffsets(at []time.Time) []time.Duration {
	slices.SortFunc(at, time.Time.Compare)
	var all []time.Duration
	for _, t := range at {
		all = append(all, t.Sub(at[0]))
	}
	return all
}

// The forecast matches what the engine and the budget do.
func TestAPlanMatchesTheActualInstalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		const window = 12 * time.Second
		l.Ops.Drivers = lowBudgetDrivers{l, provider.Limit{Calls: 2, Window: window}}
		servers := []string{"control-plane-1", "worker-1", "worker-2", "worker-3"}
		l.CreateCluster(t, servers, nil)
		l.StartEngine(t, workflow.Options{})
		plan, err := l.InstallOps.PlanInstalls(t.Context(), servers, install.Options{Wipe: true})
		if err != nil {
			t.Fatal(err)
		}
		var planned []time.Time
		waiting := 0
		for _, s := range plan.Servers {
			if len(s.Problems) > 0 || s.End.IsZero() || s.Restarts != 1 {
				t.Fatalf("%+v", s)
			}
			planned = append(planned, s.Phases[1].Works)
			if s.Phases[1].WaitsFor != "" {
				waiting++
			}
		}
		if b := plan.Budgets[0]; b.Group != "robot POST /reset" || b.Needed != 4 || b.Used != 0 || waiting != 2 || plan.Concurrency == 0 {
			t.Errorf("%d wait, %+v, %d at once", waiting, b, plan.Concurrency)
		}
		var ids []string
		for _, name := range servers {
			op, err := l.InstallOps.Install(t.Context(), "test", name, install.Options{Wipe: true})
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, op.ID)
		}
		var ordered []time.Time
		for _, id := range ids {
			op := l.Wait(t, id, 3*time.Minute)
			if op.State != fleet.Succeeded {
				l.LogOperation(t, op)
				t.Fatalf("install is %s", op.State)
			}
			i := slices.IndexFunc(op.Steps, func(s fleet.OperationStep) bool { return s.Name == "boot the rescue system" })
			ordered = append(ordered, op.Steps[i].FinishedAt)
		}
		want, got := restartOffsets(planned), restartOffsets(ordered)
		for i := range want {
			if diff := (want[i] - got[i]).Abs(); diff > window/2 {
				t.Errorf("restarts were ordered after %v, planned was %v", got, want)
				break
			}
		}
		used, err := l.InstallOps.PlanInstalls(t.Context(), servers[1:2], install.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if p := used.Servers[0].Problems; len(p) != 1 || !strings.Contains(p[0].Text, "is already a node of its cluster") {
			t.Errorf("of a node: %+v", p)
		}
		wantMeasuredTimes(t, l, used)
	})
}

// wantMeasuredTimes checks that a plan uses the durations of the four earlier installs.
func wantMeasuredTimes(t *testing.T, l *operationtest.Lab, p install.Plan) {
	t.Helper()
	for _, phase := range p.Phases {
		if phase.Provider != fleet.HetznerRobot || phase.Phase == install.PhaseJoin || phase.Phase == install.PhaseBootstrap || phase.Phase == install.PhaseAPI || strings.Contains(phase.Phase, "kexec") {
			continue
		}
		if phase.Samples != 4 || phase.Duration < 0 || phase.Duration > time.Minute {
			t.Errorf("%+v", phase)
		}
	}
}

// A rescue boot costs at least what its driver reports.
func TestARescueBootCostsWhatItsDriverSays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			name  string
			cloud bool
			most  int // tolerance, in calls
		}{{"control-plane-1", false, 2}, {"control-plane-1", true, 12}} {
			l := operationtest.New(t).WithExactPolling()
			b := &countingBudget{}
			l.Budget = b
			if c.cloud {
				l.CreateCluster(t, nil, []string{c.name})
			} else {
				l.CreateCluster(t, []string{c.name}, nil)
			}
			s, err := l.Store.Server(t.Context(), c.name)
			if err != nil {
				t.Fatal(err)
			}
			d, err := l.Driver(t.Context(), s.AccountID)
			if err != nil {
				t.Fatal(err)
			}
			b.mu.Lock()
			clear(b.calls)
			b.mu.Unlock()
			l.StartEngine(t, workflow.Options{})
			op, err := l.InstallOps.Rescue(t.Context(), "test", c.name)
			if err != nil {
				t.Fatal(err)
			}
			l.WaitSuccess(t, op.ID)
			predicted := map[string]int{}
			for _, cost := range d.(provider.CostEstimator).RescueCosts() {
				predicted[cost.Group] = cost.ArmCalls + cost.RestartCalls + cost.ConnectCalls
				if off := b.calls[cost.Group] - predicted[cost.Group]; off > c.most || off < -c.most || cost.Bottleneck && !c.cloud && off != 0 {
					t.Errorf("%s: %d calls, said were %d", cost.Group, b.calls[cost.Group], predicted[cost.Group])
				}
			}
			for group, n := range b.calls {
				if predicted[group] == 0 && n > 2 {
					t.Errorf("%d calls of %s, of which nothing was said", n, group)
				}
			}
		}
	})
}

// A dry run shows, for some options, every script that an install may run, and no other.
func TestADryRunShowsWhatWouldBeDone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		l.Sim.Factory.SetFaults(func(f *factory.Faults) { f.Outage = 1000 }) // the factory must not be called
		before, err := l.Store.Server(t.Context(), "control-plane-1")
		if err != nil {
			t.Fatal(err)
		}
		p, err := l.InstallOps.DryRunInstall(t.Context(), "control-plane-1", install.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if p.Image == "" || p.TalosVersion == "" || p.Schematic == "" || p.Verdict != "" || len(p.Problems) > 0 || len(p.Steps) < 10 {
			t.Errorf("without facts: %+v", p)
		}
		disk := fleet.Disk{Name: "nvme1n1", WWID: before.Assignment.InstallDisk, Serial: "S1", SizeBytes: 512 << 30, Contents: []string{"nvme1n1p1 ext4 data"}, Partitions: []fleet.Partition{{Number: 1, Name: "nvme1n1p1", FSType: "ext4", FSLabel: "data", SizeBytes: 1 << 30}}}
		facts := fleet.Facts{At: time.Now(), UUID: "4c4c4544-0042-3510-8050-b4c04f384833", Firmware: "uefi", Disks: []fleet.Disk{disk}}
		if err := l.Store.SetFacts(t.Context(), before.ID, facts); err != nil {
			t.Fatal(err)
		}
		if p, err = l.InstallOps.DryRunInstall(t.Context(), "control-plane-1", install.Options{}); err != nil {
			t.Fatal(err)
		}
		if p.Disk.Serial != "S1" || p.Policy != fleet.CleanOnly || !strings.Contains(p.Question, "answer with S1") || !strings.Contains(p.Verdict, "needs confirmation") {
			t.Errorf("with data on its disk: %+v", p)
		}
		if wipe, err := l.InstallOps.DryRunInstall(t.Context(), "control-plane-1", install.Options{Wipe: true}); err != nil || wipe.Question != "" || !strings.Contains(wipe.Verdict, "without confirmation") {
			t.Errorf("with leave to wipe: %q, %q, %v", wipe.Question, wipe.Verdict, err)
		}
		if len(p.Meta) != 1 || p.Meta[0].Key != rescue.MetaDownloadURLCode {
			t.Errorf("META: %+v", p.Meta)
		}
		shown := map[string]bool{}
		for _, o := range []install.Options{{Boot: fleet.BootKexec}, {Delivery: fleet.Push}, {Boot: fleet.BootAuto}, {}} {
			if o == (install.Options{}) {
				l.UsePlainImage("http://factory.sim/image.raw.zst")
			}
			all, err := l.InstallOps.DryRunInstall(t.Context(), "control-plane-1", o)
			if err != nil {
				t.Fatal(err)
			}
			for _, s := range all.Scripts {
				shown[s.Name] = true
				if slices.Contains(s.Args, "") && s.Name != "start.sh" && s.Name != "write-image.sh" { // their second-last argument is the checksum
					t.Errorf("script %s: %q", s.Name, s.Args)
				}
				if !slices.Contains(all.Steps, s.Step) || s.Summary == "" || !strings.HasPrefix(s.Text, "#!/") {
					t.Errorf("script %s of step %q: %q", s.Name, s.Step, s.Summary)
				}
			}
		}
		files, err := rescue.Scripts.ReadDir("scripts")
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			if !shown[f.Name()] {
				t.Errorf("script %s is not shown", f.Name())
			}
		}
		after, err := l.Store.Server(t.Context(), "control-plane-1")
		if err != nil || after.Assignment != before.Assignment || after.State != before.State {
			t.Errorf("a dry run changed the server: %+v, %v", after, err)
		}
	})
}

// The plan reports a worker without a control plane, and a server without a cluster.
func TestAPlanNamesWhatIsMissing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		c := l.CreateCluster(t, []string{"worker-1"}, nil)
		p, err := l.InstallOps.PlanInstalls(t.Context(), []string{"worker-1"}, install.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if s := p.Servers[0]; !p.End.IsZero() || len(s.Problems) != 1 || !strings.Contains(s.Problems[0].Text, "cluster "+c.Name+" is not bootstrapped") || len(s.Questions) != 1 {
			t.Errorf("got %+v", s)
		}
		if _, err := l.InstallOps.PlanInstalls(t.Context(), []string{"nobody"}, install.Options{}); fleet.KindOf(err) != fleet.NotFound {
			t.Errorf("an unknown server: %v", err)
		}
		none := ""
		if _, err := l.Manager.Assign(t.Context(), "test", "worker-1", client.AssignmentChange{Cluster: &none}); err != nil {
			t.Fatal(err)
		}
		p, err = l.InstallOps.PlanInstalls(t.Context(), []string{"worker-1"}, install.Options{})
		if err != nil || len(p.Servers[0].Problems) != 1 || p.Servers[0].Problems[0].Hint == "" {
			t.Errorf("without a cluster: %+v, %v", p.Servers, err)
		}
	})
}

// A server already in the rescue system is rebooted over SSH. The plan predicts that correctly.
func TestAServerInOurRescueSystemTakesNoRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		b := &countingBudget{}
		l.Budget = b
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		l.StartEngine(t, workflow.Options{})
		plan := func() install.PlannedInstall {
			t.Helper()
			p, err := l.InstallOps.PlanInstalls(t.Context(), []string{"control-plane-1"}, install.Options{Wipe: true})
			if err != nil || len(p.Servers[0].Problems) > 0 {
				t.Fatalf("%+v, %v", p.Servers, err)
			}
			return p.Servers[0]
		}
		if p := plan(); p.Restarts != 1 {
			t.Errorf("before: %d restarts", p.Restarts)
		}
		op, err := l.InstallOps.Rescue(t.Context(), "test", "control-plane-1")
		if err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		if p := plan(); p.Restarts != 0 {
			t.Errorf("in the rescue system: %d restarts", p.Restarts)
		}
		used := b.calls["robot POST /reset"]
		if op, err = l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{Wipe: true}); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		if n := b.calls["robot POST /reset"] - used; n != 0 {
			t.Errorf("the install took %d restarts", n)
		}
	})
}

func TestARestartThatWasOrderedIsNotPlannedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		l.CreateCluster(t, []string{"control-plane-1", "worker-1"}, nil)
		l.Machine(t, "control-plane-1").SetFaults(func(f *world.Faults) { f.RescueBootHangs = true })
		l.StartEngine(t, workflow.Options{})
		l.WaitForReason(t, l.StartInstall(t, "control-plane-1").ID, "the rescue system to ")
		p, err := l.InstallOps.PlanInstalls(t.Context(), []string{"worker-1"}, install.Options{Wipe: true})
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(p.Budgets, func(b install.PlannedBudget) bool { return b.Group == "robot POST /reset" })
		if i < 0 || p.Budgets[i].Needed != 1 {
			t.Errorf("one restart is needed: %+v", p.Budgets)
		}
	})
}

// A control plane that starts by kexec is ready sooner for the worker that waits for it.
func TestARunningInstallIsForecastByItsBootMethod(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		c := l.CreateCluster(t, []string{"control-plane-1", "worker-1"}, nil)
		s, err := l.Store.Server(t.Context(), "control-plane-1")
		if err != nil {
			t.Fatal(err)
		}
		op := fleet.Operation{ID: fleet.NewID(), Kind: verb.Install.Kind, ServerID: s.ID, ClusterID: c.ID, Actor: "test", State: fleet.Pending, CreatedAt: time.Now()}
		if err := l.Store.CreateOperation(t.Context(), op, []byte("{}")); err != nil {
			t.Fatal(err)
		}
		left := func(step string) time.Duration {
			t.Helper()
			err := l.Store.UpdateAndFence(t.Context(), op.ID, func(fleet.Operation) (workflow.Change, error) {
				return workflow.Change{Steps: []fleet.OperationStep{{Name: step, State: fleet.Pending}}}, nil
			})
			if err != nil {
				t.Fatal(err)
			}
			p, err := l.InstallOps.PlanInstalls(t.Context(), []string{"worker-1"}, install.Options{})
			if err != nil || p.End.IsZero() {
				t.Fatalf("%+v, %v", p, err)
			}
			return time.Until(p.End)
		}
		image := left("write the image")
		if kexec := left("load Talos' kernel"); image-kexec < 40*time.Second/operationtest.Speed {
			t.Errorf("%s if it writes an image, %s by kexec", image, kexec)
		}
		if ends, err := l.InstallOps.ForecastInstallEnds(t.Context()); err != nil || !ends[s.ID].After(time.Now()) {
			t.Errorf("it ends at %s: %v", ends[s.ID], err)
		}
		if err := l.Store.UpdateAndFence(t.Context(), op.ID, func(fleet.Operation) (workflow.Change, error) {
			return workflow.Change{State: fleet.Asking, Question: &fleet.Question{Text: "?", Title: "?"}}, nil
		}); err != nil {
			t.Fatal(err)
		}
		if ends, err := l.InstallOps.ForecastInstallEnds(t.Context()); err != nil || len(ends) > 0 {
			t.Errorf("nobody knows when a person answers: %v, %v", ends, err)
		}
	})
}
