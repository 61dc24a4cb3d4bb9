package operation_test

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

// smallData is what a node keeps on its disks, and what etcd keeps of it. The cluster's mutex guards it.
type smallData struct {
	blank  bool                  // it has no machine config, and waits for one in maintenance mode
	member bool                  // etcd counts it
	empty  bool                  // it has no data of etcd
	thrown bool                  // its data is of a member that etcd has thrown out: with that, it never joins
	broken bool                  // its etcd has failed, with all its data
	locked bool                  // somebody has encrypted its EPHEMERAL, which the settings do not say
	noWipe bool                  // it refuses resets
	sent   int                   // size of the snapshot that it was sent to begin from
	made   [4]int                // how often each of smallVolumes was made anew
	fresh  [4]int                // in which of the machine's boots they were made
	wipe   *machine.ResetRequest // that it does before it reboots
}

// smallVolumes are those of Talos, a partition of machine.disks, and swap.
var smallVolumes = []string{"EPHEMERAL", "STATE", "/dev/sdb-1", "s-swap"}

// volumes each get another partition when they are made anew. The UUID of a file system is told only from the next boot on.
func (n *smallNode) volumes() (all []resource.Resource) {
	for i, name := range smallVolumes {
		v := block.NewVolumeStatus(block.NamespaceName, name)
		s := v.TypedSpec()
		s.Location, s.ParentLocation, s.PartitionUUID, s.Filesystem = "/dev/sda1", "/dev/sda", fmt.Sprint(name, n.made[i]), block.FilesystemTypeXFS
		if name == "/dev/sdb-1" {
			s.Location, s.ParentLocation = "/dev/sdb1", "/dev/sdb"
		}
		if n.m.Boots() > max(n.fresh[i], 1) {
			s.UUID = "xfs-" + s.PartitionUUID
		}
		if n.locked && name == "EPHEMERAL" {
			s.EncryptionProvider = block.EncryptionProviderLUKS2
		}
		all = append(all, v)
	}
	return all
}

func (n *smallNode) locks() {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.locked = true
}

func (n *smallNode) refusesResets(yes bool) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.noWipe = yes
}

// Reset has a node wipe itself before it reboots.
func (v *smallTalos) Reset(_ context.Context, in *machine.ResetRequest) (*machine.ResetResponse, error) {
	v.n.c.mu.Lock()
	refuses := v.n.noWipe
	v.n.c.mu.Unlock()
	if refuses {
		return nil, status.Error(codes.Unknown, "failed to reset: volume is not located")
	}
	halt := world.PowerOff
	if in.GetReboot() {
		halt = world.Reboot
	}
	if v.n.stops(halt) {
		v.n.c.mu.Lock()
		v.n.wipe = in
		v.n.c.mu.Unlock()
	}
	return &machine.ResetResponse{Messages: []*machine.Reset{{}}}, nil
}

// wipes does what a reset does before the reboot. Now and then it fails: the node comes back with what it had, and says nothing.
func (n *smallNode) wipes() {
	c := n.c
	c.mu.Lock()
	defer c.mu.Unlock()
	w := n.wipe
	if n.wipe = nil; w == nil {
		return
	}
	if w.GetGraceful() && n.member {
		if c.leader == 0 { // it tries for minutes, and gives up
			return
		}
		n.member, n.empty = false, true
		c.elect()
	}
	if c.luck != nil && c.luck.IntN(5) == 0 {
		return
	}
	goes := func(label string) bool {
		return slices.ContainsFunc(w.GetSystemPartitionsToWipe(), func(p *machine.ResetPartitionSpec) bool { return p.GetLabel() == label && p.GetWipe() })
	}
	if goes("EPHEMERAL") {
		n.empty, n.thrown, n.broken, n.locked = true, false, false, false
	}
	n.blank = goes("STATE")
	for i, name := range smallVolumes {
		if goes(name) {
			n.made[i]++
			n.fresh[i] = n.m.Boots() + 1
		}
	}
}

// waitsForConfig is a boot without a machine config. Its API has a certificate of its own, and wants none.
func (n *smallNode) waitsForConfig(ctx context.Context) world.Halt {
	w := n.c.world
	w.Net.Up(n.m.Addresses()...)
	defer w.Net.Down(n.m.Addresses()...)
	s := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{n.c.cert}, MinVersion: tls.VersionTLS13})))
	v1alpha1.RegisterStateServer(s, blankState{uuid: n.m.UUID})
	l := n.listen("50000")
	done := make(chan struct{})
	go func() { defer close(done); _ = s.Serve(l) }()
	<-ctx.Done()
	s.Stop()
	<-done
	return world.PowerOff
}

// blankState is what a machine in maintenance mode tells: its UUID.
type blankState struct {
	v1alpha1.UnimplementedStateServer
	uuid string
}

func (v blankState) Get(_ context.Context, in *v1alpha1.GetRequest) (*v1alpha1.GetResponse, error) {
	if !strings.EqualFold(in.GetType(), hardware.SystemInformationType) {
		return nil, status.Error(codes.NotFound, "resource doesn't exist")
	}
	info := hardware.NewSystemInformation(hardware.SystemInformationID)
	info.TypedSpec().UUID = v.uuid
	out, err := marshalled(info)
	return &v1alpha1.GetResponse{Resource: out}, err
}

func (blankState) List(*v1alpha1.ListRequest, grpc.ServerStreamingServer[v1alpha1.ListResponse]) error {
	return nil
}

// finds waits until a control plane without data of etcd finds an etcd that takes it in. One that was thrown out waits for ever.
func (n *smallNode) finds(ctx context.Context) bool {
	for {
		n.c.mu.Lock()
		ready := !n.plane || !n.thrown && !n.broken && (n.member && !n.empty || n.c.leader != 0)
		n.c.mu.Unlock()
		if ready {
			return true
		}
		if !n.c.world.Sleep(ctx, time.Second) {
			return false
		}
	}
}

// joinsEtcd makes it a member, another one than before. The mutex is held.
func (n *smallNode) joinsEtcd() {
	if !n.member || n.empty {
		n.c.joined++
		n.id, n.member, n.empty = 100+n.c.joined, true, false
	}
}

// EtcdRemoveMemberByID throws a member out.
func (v *smallTalos) EtcdRemoveMemberByID(ctx context.Context, in *machine.EtcdRemoveMemberByIDRequest) (*machine.EtcdRemoveMemberByIDResponse, error) {
	if err := v.etcd(ctx); err != nil {
		return nil, err
	}
	c := v.n.c
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.nodes, func(n *smallNode) bool { return n.member && n.id == in.GetMemberId() })
	switch {
	case c.leader == 0:
		return nil, status.Error(codes.Unknown, "etcdserver: no leader")
	case i < 0:
		return nil, status.Error(codes.NotFound, "etcdserver: member not found")
	}
	n := c.nodes[i]
	n.member, n.etcd = false, false
	n.thrown = !n.empty && !n.blank
	c.elect()
	return &machine.EtcdRemoveMemberByIDResponse{Messages: []*machine.EtcdRemoveMemberByID{{}}}, nil
}
