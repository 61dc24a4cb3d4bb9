package install_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A Cloud server carries the system that it was ordered with. The install asks about it only if it shows signs of use.
func TestTheUnusedSystemOfACloudServerNeedsNoQuestion(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		why    string
		system world.StockSystem
		asks   string // "" if there is no question
	}{
		{"as it was delivered", world.StockSystem{}, ""},
		{"it was never booted", world.StockSystem{NeverBooted: true}, ""},
		{"somebody logged in", world.StockSystem{Journal: world.LoginJournal()}, "someone has logged in to it"},
		{"it was ordered with work to do", world.StockSystem{UserData: "#cloud-config\npackages: [postgresql]\n"}, "set up with user data"},
		{"another server's disk", world.StockSystem{ServerID: 7}, "it was not set up for this server alone"},
	} {
		t.Run(tc.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.New(t)
				l.CreateCluster(t, nil, []string{"control-plane-1"})
				m := l.Machine(t, "control-plane-1")
				if tc.asks != "" {
					tc.system.Image = "debian-12"
					if tc.system.ServerID == 0 {
						tc.system.ServerID = m.Number
					}
					if err := tc.system.Install(m.Disks[0]); err != nil {
						t.Fatal(err)
					}
				}
				l.StartEngine(t, workflow.Options{})
				op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 120*time.Second)
				if tc.asks == "" && op.State == fleet.Succeeded && l.LogContains(t, op.ID, "it has only the provider's unused Debian GNU/Linux 12") {
					return
				}
				if tc.asks == "" || op.State != fleet.Asking || !l.LogContains(t, op.ID, tc.asks) {
					l.LogOperation(t, op)
					t.Errorf("it is %s: %s", op.State, op.Question.Text)
				}
			})
		})
	}
}

// The disk of a Cloud server created through the API has neither a WWID nor a serial number.
func TestOurOwnDiskIsRecognisedWithoutAnID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, nil, []string{"control-plane-1"})
		l.Machine(t, "control-plane-1").Disks[0].Serial = ""
		l.StartEngine(t, workflow.Options{})
		l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID)
		s, err := l.Store.Server(t.Context(), "control-plane-1")
		if err != nil || s.Installed.Disk != "" || s.Installed.At.IsZero() {
			t.Fatalf("installed is %+v, %v", s.Installed, err)
		}
		running, err := l.InstallOps.DryRunInstall(t.Context(), "control-plane-1", install.Options{})
		if err != nil || strings.Contains(running.Verdict, "blank") || !strings.Contains(running.Question, "Talos of cluster "+c.Name) || len(running.Problems) == 0 {
			t.Errorf("a dry run on a node that runs says %q, asks %q, %+v, %v", running.Verdict, running.Question, running.Problems, err)
		}
		if err := l.Store.SetState(t.Context(), s.ID, s.State, fleet.Broken); err != nil { // as if its install had failed late
			t.Fatal(err)
		}
		ours := install.Options{DiskPolicy: fleet.WipeOurs}
		p, err := l.InstallOps.PlanInstalls(t.Context(), []string{"control-plane-1"}, ours)
		if err != nil || len(p.Servers[0].Questions) > 0 {
			t.Errorf("planned are %+v, %v", p.Servers, err)
		}
		l.Machine(t, "control-plane-1").CutPower() // a control plane is not stopped while its etcd has the quorum
		op, err := l.InstallOps.Rescue(t.Context(), "test", "control-plane-1")
		if err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		if p, err = l.InstallOps.PlanInstalls(t.Context(), []string{"control-plane-1"}, ours); err != nil || len(p.Servers[0].Questions) > 0 {
			t.Errorf("once its disk was read, planned are %+v, %v", p.Servers, err)
		}
	})
}

// The plan, dry run, wizard and server page reject whatever the install would reject after its restart.
func TestObstaclesToAnInstallAreReportedInAdvance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, []string{"control-plane-1"}, nil)
		s, err := l.Store.Server(t.Context(), "control-plane-1")
		if err != nil {
			t.Fatal(err)
		}
		for _, tc := range []struct {
			text    string
			sector  int
			missing []string
		}{
			{"has 4096-byte sectors, but its image is for 512", 4096, nil},
			{"lacks zstd", 512, []string{"zstd", "perl"}},
			{"", 512, []string{"perl"}},
		} {
			disk := fleet.Disk{Name: "nvme0n1", WWID: s.Assignment.InstallDisk, Serial: "S1", SizeBytes: 512 << 30, SectorBytes: tc.sector}
			s.Facts = fleet.Facts{At: time.Now(), UUID: "4c4c4544-0042-3510-8050-b4c04f384833", Disks: []fleet.Disk{disk}, MissingTools: tc.missing}
			if err := l.Store.SetFacts(t.Context(), s.ID, s.Facts); err != nil {
				t.Fatal(err)
			}
			plan, err := l.InstallOps.PlanInstalls(t.Context(), []string{s.ID}, install.Options{})
			if err != nil {
				t.Fatal(err)
			}
			dry, err := l.InstallOps.DryRunInstall(t.Context(), s.ID, install.Options{})
			if err != nil {
				t.Fatal(err)
			}
			choices, err := l.InstallOps.DiskChoices(t.Context(), c, s, install.Options{})
			if err != nil {
				t.Fatal(err)
			}
			page, err := l.InstallOps.ForecastDisks(t.Context(), s)
			if err != nil {
				t.Fatal(err)
			}
			messages := []string{choices[0].Problem, page.Refusal}
			for _, all := range [][]install.Problem{plan.Servers[0].Problems, dry.Problems} {
				if (len(all) == 1) != (tc.text != "") {
					t.Fatalf("%q: %+v", tc.text, all)
				}
				if len(all) > 0 {
					messages = append(messages, all[0].Text)
				}
			}
			for _, text := range messages {
				if !strings.Contains(text, tc.text) {
					t.Errorf("%q is not said in %q", tc.text, text)
				}
			}
		}
	})
}
