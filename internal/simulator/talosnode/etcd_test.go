package talosnode_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// startThreeControlPlanes returns three control planes in one etcd.
func (l *lab) startThreeControlPlanes() ([]*world.Machine, []*client.Client) {
	l.t.Helper()
	var machines []*world.Machine
	for i := range 3 {
		machines = append(machines, l.startMachine(int64(2+i), nil))
	}
	var clients []*client.Client
	for _, m := range machines {
		clients = append(clients, l.configure(m, l.controlPlaneConfig(m)))
	}
	l.bootstrap(clients[0], &machine.BootstrapRequest{})
	l.eventually("three voters", func(context.Context) bool { return l.countVoters(clients[0]) == 3 })
	for _, c := range clients {
		l.eventually("a running node", func(ctx context.Context) bool { return machineStage(ctx, c) == "running true" })
	}
	return machines, clients
}

func TestThreeControlPlanesFormOneEtcdAndLearnersComeOneByOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, clients := l.startThreeControlPlanes()
		for i, m := range l.etcdMembers(clients[1]) {
			if m.GetHostname() == "" || len(m.GetPeerUrls()) != 1 || len(m.GetClientUrls()) != 1 {
				t.Errorf("member %d: %v", i, m)
			}
		}
		s, err := clients[2].EtcdStatus(context.Background())
		if err != nil || s.GetMessages()[0].GetMemberStatus().GetLeader() == 0 || s.GetMessages()[0].GetMemberStatus().GetIsLearner() {
			t.Errorf("status %v %v", s, err)
		}
	})
}

func TestABootstrapOfAControlPlaneThatHasNotJoinedSplitsTheCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, first := l.startConfiguredMachine(2, l.controlPlaneConfig)
		_, second := l.startConfiguredMachine(3, l.controlPlaneConfig)
		_, third := l.startConfiguredMachine(4, l.controlPlaneConfig)
		l.bootstrap(first, &machine.BootstrapRequest{})
		var learner string // the others wait until it is a voter
		l.eventually("a learner", func(context.Context) bool {
			for _, m := range l.etcdMembers(first) {
				if m.GetIsLearner() {
					learner = m.GetHostname()
				}
			}
			return learner != ""
		})
		wrong, name := second, "n3"
		if learner == "n3" {
			wrong, name = third, "n4"
		}
		l.bootstrap(wrong, &machine.BootstrapRequest{})
		seen := map[string]bool{}
		l.eventually("answers of both", func(context.Context) bool {
			for _, m := range l.etcdMembers(first) {
				seen[m.GetHostname()] = true
			}
			return seen["n2"] && seen[name]
		})
	})
}

func TestSurvivorsWithoutQuorumAnswerAsRecorded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		machines, clients := l.startThreeControlPlanes()
		c := clients[0]
		third := l.memberID(c, "n4")
		machines[1].CutPower()
		l.replayEtcdCalls(c, "one of three etcd members off (n2), asked n1", third)
		_, err := c.MachineClient.EtcdRemoveMemberByID(context.Background(), &machine.EtcdRemoveMemberByIDRequest{MemberId: third})
		l.checkRecordedError(err, "one member (n2) off, remove the healthy n3: would lose quorum", third)
		machines[2].CutPower()
		_, err = c.EtcdMemberList(context.Background(), &machine.EtcdMemberListRequest{})
		l.checkStatus(err, codes.Unknown, "etcdserver: no leader")
		s, err := c.EtcdStatus(context.Background())
		if err != nil || len(s.GetMessages()[0].GetMemberStatus().GetErrors()) != 1 {
			t.Errorf("status: %v %v", s, err)
		}
		if n := l.snapshotSize(c); n == 0 {
			t.Error("no snapshot")
		}
		l.eventually("an unready node that still runs", func(ctx context.Context) bool { return machineStage(ctx, c) == "running false" })
		machines[1].PowerOn()
		l.eventually("the quorum", func(ctx context.Context) bool { return machineStage(ctx, c) == "running true" })
	})
}

func TestAControlPlaneThatCannotJoinWaitsWhileAnotherVoterIsOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		machines, clients := l.startThreeControlPlanes()
		lost := l.memberID(clients[0], "n4")
		l.world.RemoveMachine(machines[2])
		_, fourth := l.startConfiguredMachine(5, l.controlPlaneConfig)
		l.eventually("an etcd that waits beside a running kubelet", func(ctx context.Context) bool {
			return l.serviceState(ctx, fourth, "etcd") == "Preparing" && l.serviceState(ctx, fourth, "kubelet") == "Running"
		})
		if n := len(l.etcdMembers(clients[0])); n != 3 {
			t.Fatalf("%d members", n)
		}
		if _, err := clients[0].MachineClient.EtcdRemoveMemberByID(context.Background(), &machine.EtcdRemoveMemberByIDRequest{MemberId: lost}); err != nil {
			t.Fatal(err)
		}
		l.eventually("the replacement", func(context.Context) bool { return l.countVoters(clients[0]) == 3 })
	})
}

func TestPlainBootstrapRepairsRecoveryWithoutSnapshot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		l.bootstrap(c, &machine.BootstrapRequest{RecoverEtcd: true})
		l.eventually("a failed etcd", func(ctx context.Context) bool { return l.serviceState(ctx, c, "etcd") == "Failed" })
		l.eventually("the end of the boot", func(ctx context.Context) bool { return machineStage(ctx, c) == "running false" })
		l.bootstrap(c, &machine.BootstrapRequest{})
		l.eventually("a member", func(context.Context) bool { return l.countVoters(c) == 1 })
	})
}

func TestASnapshotBringsTheKubernetesStateBackAfterEphemeralWasWiped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		l.bootstrap(c, &machine.BootstrapRequest{})
		l.eventually("a running node", func(ctx context.Context) bool { return machineStage(ctx, c) == "running true" })
		before := l.nodeUID(c)
		r, err := c.EtcdSnapshot(context.Background(), &machine.EtcdSnapshotRequest{})
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.ResetGenericWithResponse(context.Background(), &machine.ResetRequest{
			Reboot:                 true,
			SystemPartitionsToWipe: []*machine.ResetPartitionSpec{{Label: "EPHEMERAL", Wipe: true}},
		})
		if err != nil {
			t.Fatal(err)
		}
		l.eventually("an etcd that waits", func(ctx context.Context) bool { return l.serviceState(ctx, c, "etcd") == "Preparing" })
		if _, err := c.EtcdRecover(context.Background(), bytes.NewReader(data)); err != nil {
			t.Fatal(err)
		}
		l.bootstrap(c, &machine.BootstrapRequest{RecoverEtcd: true})
		l.eventually("a running node", func(ctx context.Context) bool { return machineStage(ctx, c) == "running true" })
		if after := l.nodeUID(c); after == "" || after != before {
			t.Errorf("node was %s, is %s", before, after)
		}
	})
}

func TestEtcdMethodsAnswerAWorkerAsRecorded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, _ = l.startConfiguredMachine(2, l.controlPlaneConfig)
		_, c := l.startConfiguredMachine(6, l.workerConfig)
		l.replayEtcdCalls(c, "worker", 12345)
	})
}

func TestEtcdMethodsOfASingleMemberAnswerAsRecorded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		l.bootstrap(c, &machine.BootstrapRequest{})
		l.eventually("a member", func(context.Context) bool { return l.countVoters(c) == 1 })
		id := l.memberID(c, "n2")
		_, err := c.MachineClient.EtcdLeaveCluster(context.Background(), &machine.EtcdLeaveClusterRequest{})
		l.checkRecordedError(err, "single member: LeaveCluster", id)
		_, err = c.MachineClient.EtcdRemoveMemberByID(context.Background(), &machine.EtcdRemoveMemberByIDRequest{MemberId: id})
		l.checkRecordedError(err, "single member: RemoveMemberByID of itself", id)
		l.replayEtcdCalls(c, "second Bootstrap, t=76s", id)
	})
}

type recordedEtcdCall struct {
	Label, Method, Code, Message string
	Request                      json.RawMessage
}

// replayEtcdCalls replays the recorded calls with a label and compares codes and messages.
func (l *lab) replayEtcdCalls(c *client.Client, label string, member uint64) {
	l.t.Helper()
	for _, r := range decodeRecording[recordedEtcdCall](l.t, "05-etcd-methods.jsonl") {
		call := etcdMethods[r.Method]
		if r.Label != label || call == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), raceSlowdown*200*time.Millisecond)
		err := call(ctx, c, r.Request)
		cancel()
		if got := status.Code(err).String(); got != r.Code || r.Code != "OK" && r.Code != "DeadlineExceeded" && maskIDs(status.Convert(err).Message()) != maskIDs(r.Message) {
			l.t.Errorf("%s: %s: %v, recorded %s %q", label, r.Method, err, r.Code, r.Message)
		}
	}
}

// checkRecordedError compares err with the error of the one recorded call that has the label.
func (l *lab) checkRecordedError(err error, label string, _ uint64) {
	l.t.Helper()
	for _, r := range decodeRecording[recordedEtcdCall](l.t, "05-etcd-methods.jsonl") {
		if r.Label == label && (status.Code(err).String() != r.Code || maskIDs(status.Convert(err).Message()) != maskIDs(r.Message)) {
			l.t.Errorf("%s: %v, recorded %s %q", label, err, r.Code, r.Message)
		}
	}
}

func (l *lab) checkStatus(err error, code codes.Code, message string) {
	l.t.Helper()
	if status.Code(err) != code || status.Convert(err).Message() != message {
		l.t.Errorf("%v, want %s %q", err, code, message)
	}
}

const service = "machine.MachineService/"

var etcdMethods = map[string]func(context.Context, *client.Client, json.RawMessage) error{
	service + "EtcdMemberList": func(ctx context.Context, c *client.Client, raw json.RawMessage) error {
		_, err := c.EtcdMemberList(ctx, decodeRequest(raw, &machine.EtcdMemberListRequest{}))
		return err
	},
	service + "EtcdStatus": func(ctx context.Context, c *client.Client, _ json.RawMessage) error {
		_, err := c.EtcdStatus(ctx)
		return err
	},
	service + "EtcdAlarmList": func(ctx context.Context, c *client.Client, _ json.RawMessage) error {
		_, err := c.MachineClient.EtcdAlarmList(ctx, &emptypb.Empty{})
		return err
	},
	service + "EtcdAlarmDisarm": func(ctx context.Context, c *client.Client, _ json.RawMessage) error {
		_, err := c.MachineClient.EtcdAlarmDisarm(ctx, &emptypb.Empty{})
		return err
	},
	service + "EtcdDefragment": func(ctx context.Context, c *client.Client, _ json.RawMessage) error {
		_, err := c.MachineClient.EtcdDefragment(ctx, &emptypb.Empty{})
		return err
	},
	service + "EtcdForfeitLeadership": func(ctx context.Context, c *client.Client, _ json.RawMessage) error {
		_, err := c.MachineClient.EtcdForfeitLeadership(ctx, &machine.EtcdForfeitLeadershipRequest{})
		return err
	},
	service + "EtcdRemoveMemberByID": func(ctx context.Context, c *client.Client, raw json.RawMessage) error {
		_, err := c.MachineClient.EtcdRemoveMemberByID(ctx, decodeRequest(raw, &machine.EtcdRemoveMemberByIDRequest{}))
		return err
	},
	service + "EtcdDowngradeValidate": func(ctx context.Context, c *client.Client, raw json.RawMessage) error {
		_, err := c.MachineClient.EtcdDowngradeValidate(ctx, decodeRequest(raw, &machine.EtcdDowngradeValidateRequest{}))
		return err
	},
	service + "Bootstrap": func(ctx context.Context, c *client.Client, raw json.RawMessage) error {
		return c.Bootstrap(ctx, decodeRequest(raw, &machine.BootstrapRequest{}))
	},
	service + "EtcdSnapshot": func(ctx context.Context, c *client.Client, _ json.RawMessage) error {
		s, err := c.MachineClient.EtcdSnapshot(ctx, &machine.EtcdSnapshotRequest{})
		return drainStream(s, err)
	},
	service + "Kubeconfig": func(ctx context.Context, c *client.Client, _ json.RawMessage) error {
		s, err := c.MachineClient.Kubeconfig(ctx, &emptypb.Empty{})
		return drainStream(s, err)
	},
}

func drainStream[T any](s interface{ Recv() (T, error) }, err error) error {
	for err == nil {
		_, err = s.Recv()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (l *lab) snapshotSize(c *client.Client) int {
	r, err := c.EtcdSnapshot(context.Background(), &machine.EtcdSnapshotRequest{})
	if err != nil {
		return 0
	}
	data, _ := io.ReadAll(r)
	return len(data)
}

func (l *lab) memberID(c *client.Client, name string) uint64 {
	l.t.Helper()
	for _, m := range l.etcdMembers(c) {
		if m.GetHostname() == name {
			return m.GetId()
		}
	}
	l.t.Fatalf("no member %s", name)
	return 0
}
