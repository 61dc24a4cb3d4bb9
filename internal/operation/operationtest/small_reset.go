package operationtest

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// nodeData is the state on a node's disks, and its etcd membership. The cluster's Mu guards it.
type nodeData struct {
	Blank           bool // has no machine config and waits in maintenance mode
	Member          bool // is a member of etcd
	EtcdEmpty       bool // has no etcd data
	RemovedFromEtcd bool // has the data of a removed member, with which it can never join
	EtcdFailed      bool // its etcd has failed, but keeps its data
	EtcdDamaged     bool // its etcd stays in Preparing, and its database file is unreadable
	encrypted       bool // EPHEMERAL is encrypted, contrary to the settings
	refusesResets   bool
	snapshotSize    int                   // of the uploaded snapshot
	WipeCount       [4]int                // how often each of SmallVolumes was wiped
	wipedInBoot     [4]int                // the boot in which each was recreated
	PendingReset    *machine.ResetRequest // carried out before the next reboot
}

// SmallVolumes are Talos' own volumes, a partition from machine.disks, and swap.
var SmallVolumes = []string{"EPHEMERAL", "STATE", "/dev/sdb-1", "s-swap"}

// volumes returns the node's volume statuses. A wiped volume gets a new partition UUID, and reports its file system UUID only
// from the next boot on.
func (n *SmallNode) volumes() (all []resource.Resource) {
	if n.ListsNoVolumes {
		return nil
	}
	for i, name := range SmallVolumes {
		v := block.NewVolumeStatus(block.NamespaceName, name)
		s := v.TypedSpec()
		s.Location, s.ParentLocation, s.PartitionUUID, s.Filesystem = "/dev/sda1", "/dev/sda", fmt.Sprint(name, n.WipeCount[i]), block.FilesystemTypeXFS
		if name == "/dev/sdb-1" {
			s.Location, s.ParentLocation = "/dev/sdb1", "/dev/sdb"
		}
		if n.Machine.BootCount() > max(n.wipedInBoot[i], 1) {
			s.UUID = "xfs-" + s.PartitionUUID
		}
		if n.encrypted && name == "EPHEMERAL" {
			s.EncryptionProvider = block.EncryptionProviderLUKS2
		}
		all = append(all, v)
	}
	return all
}

// EncryptEphemeral encrypts EPHEMERAL without a change of the settings.
func (n *SmallNode) EncryptEphemeral() {
	n.c.Mu.Lock()
	defer n.c.Mu.Unlock()
	n.encrypted = true
}

func (n *SmallNode) SetRefuseResets(refuse bool) {
	n.c.Mu.Lock()
	defer n.c.Mu.Unlock()
	n.refusesResets = refuse
}

// Reset schedules a wipe for the end of the current boot.
func (svc *machineService) Reset(_ context.Context, in *machine.ResetRequest) (*machine.ResetResponse, error) {
	svc.n.c.Mu.Lock()
	refuses := svc.n.refusesResets
	svc.n.c.Mu.Unlock()
	if refuses {
		return nil, status.Error(codes.Unknown, "failed to reset: volume is not located")
	}
	halt := world.PowerOff
	if in.GetReboot() {
		halt = world.Reboot
	}
	if svc.n.requestHalt(halt) {
		svc.n.c.Mu.Lock()
		svc.n.PendingReset = in
		svc.n.c.Mu.Unlock()
	}
	return &machine.ResetResponse{Messages: []*machine.Reset{{}}}, nil
}

// applyReset wipes what a pending reset names. If FaultRand is set, it sometimes fails silently, and the node keeps its data.
func (n *SmallNode) applyReset() {
	c := n.c
	c.Mu.Lock()
	defer c.Mu.Unlock()
	req := n.PendingReset
	if n.PendingReset = nil; req == nil {
		return
	}
	if req.GetGraceful() && n.Member {
		if c.Leader == 0 { // Talos tries for minutes, then gives up
			return
		}
		n.Member, n.EtcdEmpty = false, true
		c.electLeader()
	}
	if c.FaultRand != nil && c.FaultRand.IntN(5) == 0 {
		return
	}
	wipes := func(label string) bool {
		return slices.ContainsFunc(req.GetSystemPartitionsToWipe(), func(p *machine.ResetPartitionSpec) bool { return p.GetLabel() == label && p.GetWipe() })
	}
	if wipes("EPHEMERAL") {
		n.EtcdEmpty, n.RemovedFromEtcd, n.EtcdFailed, n.EtcdDamaged, n.encrypted = true, false, false, false, false
	}
	n.Blank = wipes("STATE")
	for i, name := range SmallVolumes {
		if wipes(name) {
			n.WipeCount[i]++
			n.wipedInBoot[i] = n.Machine.BootCount() + 1
		}
	}
}

// runMaintenance runs a boot without a machine config. Its API needs no client certificate.
func (n *SmallNode) runMaintenance(ctx context.Context) world.Halt {
	w := n.c.World
	w.Net.SetUp(n.Machine.Addresses()...)
	defer w.Net.SetDown(n.Machine.Addresses()...)
	s := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{n.c.cert}, MinVersion: tls.VersionTLS13})))
	v1alpha1.RegisterStateServer(s, maintenanceState{uuid: n.Machine.UUID})
	l := n.listen("50000")
	done := make(chan struct{})
	go func() { defer close(done); _ = s.Serve(l) }()
	<-ctx.Done()
	s.Stop()
	<-done
	return world.PowerOff
}

// maintenanceState serves the UUID of a machine in maintenance mode.
type maintenanceState struct {
	v1alpha1.UnimplementedStateServer
	uuid string
}

func (svc maintenanceState) Get(_ context.Context, in *v1alpha1.GetRequest) (*v1alpha1.GetResponse, error) {
	if !strings.EqualFold(in.GetType(), hardware.SystemInformationType) {
		return nil, status.Error(codes.NotFound, "resource doesn't exist")
	}
	info := hardware.NewSystemInformation(hardware.SystemInformationID)
	info.TypedSpec().UUID = svc.uuid
	out, err := marshalResource(info)
	return &v1alpha1.GetResponse{Resource: out}, err
}

func (maintenanceState) List(*v1alpha1.ListRequest, grpc.ServerStreamingServer[v1alpha1.ListResponse]) error {
	return nil
}

// waitForEtcd waits until the node's etcd can start or join. A member that was removed waits for ever.
func (n *SmallNode) waitForEtcd(ctx context.Context) bool {
	for {
		n.c.Mu.Lock()
		ready := !n.controlPlane || !n.RemovedFromEtcd && !n.EtcdFailed && (n.Member && !n.EtcdEmpty || n.c.Leader != 0)
		n.c.Mu.Unlock()
		if ready {
			return true
		}
		if !n.c.World.Sleep(ctx, time.Second) {
			return false
		}
	}
}

// joinEtcd makes a node without data a new member. The caller holds Mu.
func (n *SmallNode) joinEtcd() {
	if !n.Member || n.EtcdEmpty {
		n.c.joinCount++
		n.MemberID, n.Member, n.EtcdEmpty = 100+n.c.joinCount, true, false
	}
}

func (svc *machineService) EtcdRemoveMemberByID(ctx context.Context, in *machine.EtcdRemoveMemberByIDRequest) (*machine.EtcdRemoveMemberByIDResponse, error) {
	if err := svc.requireEtcd(ctx); err != nil {
		return nil, err
	}
	c := svc.n.c
	c.Mu.Lock()
	defer c.Mu.Unlock()
	i := slices.IndexFunc(c.Nodes, func(n *SmallNode) bool { return n.Member && n.MemberID == in.GetMemberId() })
	switch {
	case c.Leader == 0:
		return nil, status.Error(codes.Unknown, "etcdserver: no leader")
	case i < 0:
		return nil, status.Error(codes.NotFound, "etcdserver: member not found")
	}
	n := c.Nodes[i]
	n.Member, n.Voting = false, false
	n.RemovedFromEtcd = !n.EtcdEmpty && !n.Blank
	c.electLeader()
	return &machine.EtcdRemoveMemberByIDResponse{Messages: []*machine.EtcdRemoveMemberByID{{}}}, nil
}
