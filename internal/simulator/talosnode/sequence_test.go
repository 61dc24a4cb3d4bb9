package talosnode_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// timelineEvent is a line of a recorded timeline.
type timelineEvent struct {
	Event, Sequence, Phase, Action string
}

// recordedSteps returns a recording's sequences and phases, except those specific to container mode.
func recordedSteps(t *testing.T, name string) []string {
	var steps []string
	for _, e := range decodeRecording[timelineEvent](t, name) {
		switch e.Event {
		case "SequenceEvent":
			steps = append(steps, e.Sequence+" "+e.Action)
		case "PhaseEvent":
			if e.Phase == "machined" {
				e.Phase = "earlyServices" // its name on metal
			}
			if e.Phase != "sharedFilesystems" {
				steps = append(steps, "phase "+e.Phase+" "+e.Action)
			}
		}
	}
	return steps
}

// eventStream receives a node's events.
type eventStream struct {
	events chan client.Event
}

func (l *lab) followEvents(c *client.Client) *eventStream {
	h := &eventStream{events: make(chan client.Event, 2000)}
	ctx, cancel := context.WithCancel(context.Background())
	l.t.Cleanup(cancel)
	started := make(chan struct{})
	go func() {
		defer close(h.events)
		_ = c.EventsWatch(ctx, func(in <-chan client.Event) {
			close(started)
			for e := range in {
				h.events <- e
			}
		}, client.WithTailEvents(-1))
	}()
	<-started
	return h
}

// collectSteps collects sequences and phases until last arrives or the stream ends.
func (s *eventStream) collectSteps(t *testing.T, last string) []string {
	t.Helper()
	var steps []string
	for {
		select {
		case e, ok := <-s.events:
			if !ok {
				return steps
			}
			switch p := e.Payload.(type) {
			case *machine.SequenceEvent:
				steps = append(steps, p.GetSequence()+" "+p.GetAction().String())
				if p.GetError() != nil && p.GetError().GetCode() == common.Code_LOCKED {
					steps[len(steps)-1] += " LOCKED"
				}
			case *machine.PhaseEvent:
				steps = append(steps, "phase "+p.GetPhase()+" "+p.GetAction().String())
			default:
				continue
			}
			if steps[len(steps)-1] == last {
				return steps
			}
		case <-time.After(time.Minute):
			t.Fatalf("no %q after %v", last, steps)
		}
	}
}

// firstMissingInOrder returns the first element of want that got lacks in order, or "".
func firstMissingInOrder(got, want []string) (missing string) {
	for _, w := range want {
		i := slices.Index(got, w)
		if i < 0 {
			return w
		}
		got = got[i+1:]
	}
	return ""
}

func TestABootGoesThroughTheRecordedSequencesAndPhasesInOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		l.bootstrap(c, &machine.BootstrapRequest{})
		want := recordedSteps(t, "03-timeline-boot-with-config-from-platform.jsonl")
		want = want[:slices.Index(want, "boot STOP")+1]
		got := l.followEvents(c).collectSteps(t, "boot STOP")
		if m := firstMissingInOrder(got, want); m != "" {
			t.Errorf("%q is missing or out of order in %q", m, got)
		}
	})
}

func TestShutdownFollowsRecordedPhasesAndLocksOutReboot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, _ = l.startConfiguredMachine(2, l.controlPlaneConfig)
		m, c := l.startConfiguredMachine(6, l.workerConfig)
		l.eventually("a running node", func(ctx context.Context) bool { return l.serviceState(ctx, c, "kubelet") == "Running" })
		h := l.followEvents(c)
		h.collectSteps(t, "boot STOP")
		if err := c.Shutdown(context.Background()); err != nil {
			t.Fatal(err)
		}
		if err := c.Reboot(context.Background()); err != nil {
			t.Fatal(err)
		}
		want := recordedSteps(t, "03-timeline-shutdown-worker.jsonl")
		want = want[slices.Index(want, "shutdown NOOP")+1:]
		want = slices.DeleteFunc(want, func(s string) bool { return s == "reboot NOOP" })
		got := h.collectSteps(t, "phase stopEverything START")
		if m := firstMissingInOrder(got, want); m != "" {
			t.Errorf("%q is missing or out of order in %q", m, got)
		}
		if !slices.Contains(got, "reboot NOOP LOCKED") {
			t.Errorf("no word of the reboot in %q", got)
		}
		l.eventually("a machine that is off", func(context.Context) bool { return !m.IsOn() })
	})
}

func TestARebootDuringARebootStartsItAgainWithAnotherActor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLabAtSpeed(t, "v1.13.9", 30) // the calls must come while the pods stop, 2 s
		m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		h := l.followEvents(c)
		l.eventually("a kubelet", func(ctx context.Context) bool { return l.serviceState(ctx, c, "kubelet") == "Running" })
		var actors []string
		for range 3 {
			r, err := c.MachineClient.Reboot(context.Background(), &machine.RebootRequest{})
			if err != nil {
				t.Fatal(err)
			}
			actors = append(actors, r.GetMessages()[0].GetActorId())
		}
		if slices.Sort(actors); len(slices.Compact(actors)) != 3 {
			t.Errorf("actors %v", actors)
		}
		got := h.collectSteps(t, "phase stopEverything START")
		if m := firstMissingInOrder(got, []string{"reboot START", "reboot STOP", "reboot NOOP", "reboot START", "reboot NOOP", "reboot START", "phase kexec START"}); m != "" {
			t.Errorf("%q is missing in %q", m, got)
		}
		boots := m.BootCount()
		l.eventually("the next boot", func(ctx context.Context) bool { return l.serviceState(ctx, l.newClient(m), "etcd") == "Preparing" })
		if m.BootCount() != boots {
			t.Errorf("a reboot with kexec went through the firmware")
		}
	})
}

func TestAStreamEndsWithEOFWhenTheNodeGoesDownAndThenNobodyListens(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		stream, err := c.MachineClient.Events(context.Background(), &machine.EventsRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if e, err := stream.Recv(); err != nil || len(e.GetData().GetValue()) > 0 {
			t.Errorf("first event %v %v", e, err)
		}
		m.PressPowerButton()
		for err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != codes.Unknown || status.Convert(err).Message() != "EOF" {
			t.Errorf("the stream ended with %v", err)
		}
		l.eventually("a machine that is off", func(context.Context) bool { return !m.IsOn() })
	})
}

func TestAPowerCutClosesEverythingAtOnceAndTheNodeComesBackAsItWas(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		l.bootstrap(c, &machine.BootstrapRequest{})
		l.eventually("a member", func(context.Context) bool { return l.countVoters(c) == 1 })
		id := l.memberID(c, "n2")
		l.eventually("a running node", func(ctx context.Context) bool { return machineStage(ctx, c) == "running true" })
		m.CutPower()
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		defer cancel()
		if conn, err := l.world.Net.DialContext(ctx, "tcp", "10.5.0.2:50000"); err == nil {
			conn.Close()
			t.Error("somebody answers")
		}
		m.PowerOn()
		c = l.waitForAPI(m)
		l.eventually("the member", func(context.Context) bool { return l.countVoters(c) == 1 })
		if l.memberID(c, "n2") != id {
			t.Error("another member")
		}
		l.eventually("a running node", func(ctx context.Context) bool { return machineStage(ctx, c) == "running true" })
	})
}

func TestAGracefulResetLeavesEtcdAndComesBackInMaintenance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		machines, clients := l.startThreeControlPlanes()
		_, err := clients[2].ResetGenericWithResponse(context.Background(), &machine.ResetRequest{
			Graceful: true, Reboot: true,
			SystemPartitionsToWipe: []*machine.ResetPartitionSpec{{Label: "STATE", Wipe: true}, {Label: "EPHEMERAL", Wipe: true}},
		})
		if err != nil {
			t.Fatal(err)
		}
		l.eventually("two members", func(context.Context) bool { return len(l.etcdMembers(clients[0])) == 2 })
		c := l.waitForMaintenance(machines[2])
		l.apply(c, l.controlPlaneConfig(machines[2]))
		l.eventually("three voters", func(context.Context) bool { return l.countVoters(clients[0]) == 3 })
	})
}

func TestAGracefulResetOfTheOnlyMemberFailsAndRebootsUnwiped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		l.bootstrap(c, &machine.BootstrapRequest{})
		l.eventually("a running node", func(ctx context.Context) bool { return machineStage(ctx, c) == "running true" })
		h := l.followEvents(c)
		boots := m.BootCount()
		if err := c.Reset(context.Background(), true, true); err != nil {
			t.Fatal(err)
		}
		got := h.collectSteps(t, "reset NOOP")
		if m := firstMissingInOrder(got, []string{"reset START", "phase leave START", "phase leave STOP", "reset STOP", "reset NOOP"}); m != "" {
			t.Errorf("%q is missing in %q", m, got)
		}
		l.eventually("another boot", func(context.Context) bool { return m.BootCount() > boots })
		c = l.waitForAPI(m)
		l.eventually("the member", func(context.Context) bool { return l.countVoters(c) == 1 })
	})
}

func TestAResetWithoutLabelsLeavesNothingToBoot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, _ = l.startConfiguredMachine(2, l.controlPlaneConfig)
		m, c := l.startConfiguredMachine(6, l.workerConfig)
		if err := c.Reset(context.Background(), false, true); err != nil {
			t.Fatal(err)
		}
		boots := m.BootCount()
		l.eventually("another boot", func(context.Context) bool { return m.BootCount() > boots })
		if m.Disks[0].MemoryUsed() != 0 {
			t.Errorf("%d bytes are left", m.Disks[0].MemoryUsed())
		}
	})
}
