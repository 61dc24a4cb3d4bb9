package install_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// writeOldNode writes Talos to a disk, as a former node of the cluster would leave it.
func writeOldNode(t *testing.T, l *operationtest.Lab, d *world.Disk, cluster, id string) {
	t.Helper()
	spec, err := l.Sim.Factory.ImageSpec(factory.VanillaID, "v1.13.9", "metal", "amd64")
	if err != nil {
		t.Fatal(err)
	}
	if err := world.InstallImage(d, spec); err != nil {
		t.Fatal(err)
	}
	if err := world.EnsureStatePartitions(d, true); err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf("machine:\n  network:\n    hostname: old-1\ncluster:\n  id: %s\n  controlPlane:\n    endpoint: https://198.51.100.7:6443\n  clusterName: %s\n", id, cluster)
	if err := world.WriteFile(d, "STATE", "config.yaml", []byte(config)); err != nil {
		t.Fatal(err)
	}
}

// answerAndWait answers an operation's question and waits for the next question or the end.
func answerAndWait(t *testing.T, l *operationtest.Lab, id, answer string, within time.Duration) fleet.Operation {
	t.Helper()
	if err := l.Ops.Approve(t.Context(), "test", id, answer); err != nil {
		t.Fatal(err)
	}
	return l.Wait(t, id, within)
}

func TestTheAnswerNamesEveryDiskThatLosesData(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		disks := l.Machine(t, "control-plane-1").Disks
		for _, d := range disks {
			if err := rescuehost.WriteRAIDMember(d, 0, 100<<30, "rescue:0", 1, 2); err != nil {
				t.Fatal(err)
			}
		}
		before := disks[0].BytesWritten() + disks[1].BytesWritten()
		l.StartEngine(t, workflow.Options{})
		op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 60*time.Second)
		for _, want := range []string{"RAID array md0 raid1", "loses a member: it is degraded", disks[0].Serial + " " + disks[1].Serial} {
			if op.State != fleet.Asking || !strings.Contains(op.Question.Text, want) {
				t.Fatalf("it is %s and asks %q, without %q", op.State, op.Question.Text, want)
			}
		}
		if err := l.Ops.Approve(t.Context(), "test", op.ID, disks[0].Serial); fleet.KindOf(err) != fleet.Invalid || disks[0].BytesWritten()+disks[1].BytesWritten() != before {
			t.Fatalf("half an answer is taken: %v", err)
		}
		if op = answerAndWait(t, l, op.ID, disks[1].Serial+", "+disks[0].Serial, 90*time.Second); op.State == fleet.Asking {
			t.Fatalf("it still asks %q", op.Question.Text)
		}
		l.WaitSuccess(t, op.ID)
		if !l.LogContains(t, op.ID, "released: array md0 stopped") {
			t.Error("nobody says that the array was stopped")
		}
		s, err := l.Store.Server(t.Context(), "control-plane-1")
		if err != nil || s.Installed.Disk != disks[0].WWN || s.Installed.Serial != disks[0].Serial || s.Installed.Cluster != "prod" || s.Installed.At.IsZero() {
			t.Errorf("installed is %+v, %v", s.Installed, err)
		}
	})
}

// A confirmation in advance holds only for the disk and the contents that the person saw.
func TestAConfirmationInAdvanceCoversOnlyWhatWasSeen(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		seenDisk int
		changes  bool
		want     fleet.OperationState
	}{
		"the same disk and contents":          {0, false, fleet.Succeeded},
		"the contents changed since":          {0, true, fleet.Asking},
		"another disk with the same contents": {1, false, fleet.Asking},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.New(t)
				l.CreateCluster(t, []string{"control-plane-1"}, nil)
				disks := l.Machine(t, "control-plane-1").Disks
				for _, d := range disks {
					if err := rescuehost.WriteRAIDMember(d, 0, 100<<30, "rescue:0", 1, 2); err != nil {
						t.Fatal(err)
					}
				}
				l.StartEngine(t, workflow.Options{})
				confirmed := readConfirmation(t, l, "control-plane-1", c.seenDisk)
				if c.changes {
					writeOldNode(t, l, disks[0], "old", "old-id")
				}

				op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{Confirmed: confirmed})
				if err != nil {
					t.Fatal(err)
				}
				if op = l.Wait(t, op.ID, 90*time.Second); op.State != c.want {
					t.Errorf("it is %s, want %s: %s%s", op.State, c.want, op.Error, op.Question.Text)
				}
			})
		})
	}
}

// readConfirmation reads a server's disks in the rescue system, and returns the confirmation for an install on one of them.
func readConfirmation(t *testing.T, l *operationtest.Lab, server string, disk int) string {
	t.Helper()
	op, err := l.InstallOps.Rescue(t.Context(), "test", server)
	if err != nil {
		t.Fatal(err)
	}
	l.WaitSuccess(t, op.ID)
	s, err := l.Store.Server(t.Context(), server)
	if err != nil {
		t.Fatal(err)
	}
	c, err := l.Store.Cluster(t.Context(), s.Assignment.ClusterID)
	if err != nil {
		t.Fatal(err)
	}
	choices, err := l.InstallOps.DiskChoices(t.Context(), c, s, install.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return choices[disk].Outcome(fleet.CleanOnly).Confirmation
}

// Most dedicated servers have two disks, and users rarely choose one in advance. The install asks and continues with the answer.
func TestOneOfTwoDisksIsChosenByAnAnswer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, []string{"control-plane-1"}, nil)
		disks := l.Machine(t, "control-plane-1").Disks
		none := ""
		if _, err := l.Manager.Assign(t.Context(), "test", "control-plane-1", client.AssignmentChange{Cluster: &c.Name, InstallDisk: &none}); err != nil {
			t.Fatal(err)
		}
		l.StartEngine(t, workflow.Options{})
		op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 60*time.Second)
		if op.State != fleet.Asking || !op.Question.IsDiskChoice() || len(op.Question.Disks) != len(disks) {
			t.Fatalf("it is %s: %s%+v", op.State, op.Error, op.Question)
		}
		if err := l.Ops.Approve(t.Context(), "test", op.ID, "yes"); fleet.KindOf(err) != fleet.Invalid {
			t.Errorf("an answer that names no disk: %v", err)
		}
		if op = answerAndWait(t, l, op.ID, disks[1].Serial, 90*time.Second); op.State != fleet.Succeeded {
			t.Fatalf("it is %s: %s%s", op.State, op.Error, op.Question.Text)
		}
		s, err := l.Store.Server(t.Context(), "control-plane-1")
		if err != nil || s.Assignment.InstallDisk != disks[1].WWN || s.Installed.Serial != disks[1].Serial {
			t.Errorf("it is installed on %+v, assigned is %q, %v", s.Installed, s.Assignment.InstallDisk, err)
		}
	})
}

// If the chosen disk is gone, another is offered. Alternatively the disk is plugged in again and the install retried.
func TestADiskThatIsGoneIsReplacedByAnother(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		m := l.Machine(t, "control-plane-1")
		was := m.Disks[0].WWN
		m.Disks[0].WWN = "eui.0000000000000001"
		l.StartEngine(t, workflow.Options{})
		op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 60*time.Second)
		if op.State != fleet.Asking || !strings.Contains(op.Question.Title, "has no disk "+was) || m.Disks[0].BytesWritten() != 0 {
			t.Fatalf("it is %s: %s%s", op.State, op.Error, op.Question.Text)
		}
		if err := l.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		l.Wait(t, op.ID, 30*time.Second)
		m.CutPower()
		m.Disks[0].WWN = was
		if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
	})
}

// Talos looks for META and STATE on every disk. Old ones on another disk would make the machine a node of a former cluster.
func TestAnEarlierTalosOnAnotherDiskDoesNotWin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, []string{"control-plane-1"}, nil)
		disks := l.Machine(t, "control-plane-1").Disks
		writeOldNode(t, l, disks[0], "old", "b2xk")
		rule := "rule:transport=nvme,serial=" + disks[1].Serial
		if _, err := l.Manager.Assign(t.Context(), "test", "control-plane-1", client.AssignmentChange{Cluster: &c.Name, InstallDisk: &rule}); err != nil {
			t.Fatal(err)
		}
		l.StartEngine(t, workflow.Options{})
		op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 60*time.Second)
		if op.State != fleet.Asking || !strings.Contains(op.Question.Text, "of Talos of node old-1 in cluster old") || !strings.HasSuffix(op.Question.Text, "answer with "+disks[0].Serial) {
			t.Fatalf("it is %s and asks %q", op.State, op.Question.Text)
		}
		before := disks[0].BytesWritten()
		if op = answerAndWait(t, l, op.ID, disks[0].Serial, 90*time.Second); op.State == fleet.Asking {
			t.Fatalf("it still asks %q", op.Question.Text)
		}
		l.WaitSuccess(t, op.ID)
		s, err := l.Store.Server(t.Context(), "control-plane-1")
		if err != nil || s.Assignment.InstallDisk != disks[1].WWN {
			t.Errorf("the rule is not settled: %q, %v", s.Assignment.InstallDisk, err)
		}
		if config, err := world.ReadFile(disks[0], "STATE.old", "config.yaml"); err != nil || !strings.Contains(string(config), "clusterName: old") {
			t.Errorf("what was on the other disk is lost: %v", err)
		}
		if n := disks[0].BytesWritten() - before; n > 1<<20 {
			t.Errorf("%d bytes were written to the other disk: its partition table alone was to change", n)
		}
	})
}

func TestOurEarlierInstallIsOverwrittenIfThePolicyAllows(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		why, cluster, id string
		asks             bool
		text             string
	}{
		{"it is that of the cluster", "prod", "", false, "without confirmation, because the disk policy is wipe-ours"},
		{"somebody installed another one since", "stage", "c3RhZ2U=", true, "is not recognized as the manager's"},
		{"a cluster of the same name", "prod", "b3RoZXI=", true, "another cluster that is also named prod"},
	} {
		t.Run(tc.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.New(t)
				c := l.CreateCluster(t, []string{"control-plane-1"}, nil)
				d := l.Machine(t, "control-plane-1").Disks[0]
				if tc.id == "" {
					tc.id = regexp.MustCompile(`(?m)^ +id: (.*)$`).FindStringSubmatch(string(c.Secrets))[1]
				}
				writeOldNode(t, l, d, tc.cluster, tc.id)
				s, err := l.Store.Server(t.Context(), "control-plane-1")
				if err != nil {
					t.Fatal(err)
				}
				if err := l.Store.SetInstalled(t.Context(), s.ID, fleet.InstallRecord{Disk: d.WWN, Serial: d.Serial, ClusterID: c.ID, Cluster: c.Name, At: time.Now()}); err != nil {
					t.Fatal(err)
				}
				l.StartEngine(t, workflow.Options{})
				op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{DiskPolicy: fleet.WipeOurs})
				if err != nil {
					t.Fatal(err)
				}
				op = l.Wait(t, op.ID, 120*time.Second)
				if (op.State == fleet.Asking) != tc.asks || !tc.asks && op.State != fleet.Succeeded {
					l.LogOperation(t, op)
					t.Fatalf("it is %s: %s", op.State, op.Question.Text)
				}
				if !l.LogContains(t, op.ID, tc.text) {
					l.LogOperation(t, op)
					t.Errorf("nobody says %q", tc.text)
				}
			})
		})
	}
}

func TestHardwareChangesAreEvents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		l.StartEngine(t, workflow.Options{})
		s, err := l.Store.Server(t.Context(), "control-plane-1")
		if err != nil {
			t.Fatal(err)
		}
		gone := fleet.Disk{Name: "nvme2n1", WWID: "eui.9", Serial: "GONE", Model: "SAMSUNG", SizeBytes: 4 << 40}
		if err := l.Store.SetFacts(t.Context(), s.ID, fleet.Facts{At: time.Now(), UUID: "0a1b2c3d-4e5f-6071-8293-a4b5c6d7e8f9", Disks: []fleet.Disk{gone}}); err != nil {
			t.Fatal(err)
		}
		op, err := l.InstallOps.Rescue(t.Context(), "ada", "control-plane-1")
		if err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		for _, want := range []string{"the mainboard was replaced", "serial number GONE) is missing", "is new"} {
			if !l.LogContains(t, op.ID, want) {
				t.Errorf("the log does not say %q", want)
			}
		}
		events, err := l.Store.Events(t.Context(), store.EventFilter{Verb: "server.changed"})
		if err != nil || len(events) != 4 || events[0].Actor != "ada" { // the board, one removed disk, two new disks
			t.Errorf("events %+v, %v", events, err)
		}
	})
}

// Some disks report their WWN only a while after the boot.
func TestDisksWithALateWWNAreWaitedFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.Speed, rescuehost.Options{WWNDelay: 60 * time.Second})
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		l.StartEngine(t, workflow.Options{})
		op := l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID)
		lines, err := l.Store.OperationLog(t.Context(), op.ID, 0, 0)
		if err != nil || !slices.ContainsFunc(lines, func(line fleet.LogLine) bool { return strings.Contains(line.Text, "the disks to be identified") }) {
			t.Errorf("they were not waited for: %v", err)
		}
	})
}

// Kernel names of disks change between boots; their identities do not.
func TestTheChosenDiskIsWrittenWhateverItsNameIs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.Speed, rescuehost.Options{SwapDiskNames: true})
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		l.StartEngine(t, workflow.Options{})
		l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID)
		disks := l.Machine(t, "control-plane-1").Disks
		if disks[0].BytesWritten() == 0 || disks[1].BytesWritten() != 0 {
			t.Errorf("%d bytes on the chosen disk, %d on the other", disks[0].BytesWritten(), disks[1].BytesWritten())
		}
	})
}
