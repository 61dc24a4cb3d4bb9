package main

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	talos "github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"
)

func (cs *clientSuite) controlPlaneClient(t *testing.T) *talos.Client {
	t.Helper()
	return cs.talosClient(t, cs.talos, cs.cloudServerAddress(t, "control-plane-2"))
}

// testTalosReads covers version, services, etcd members and status, memory, processes, containers, mounts, time, list, read,
// usage and kubeconfig.
func (cs *clientSuite) testTalosReads(t *testing.T) {
	c := cs.controlPlaneClient(t)
	for _, r := range []struct {
		what string
		good func() (bool, error)
	}{
		{"version", func() (bool, error) {
			v, err := c.Version(cs.ctx)
			return err == nil && strings.HasPrefix(v.Messages[0].Version.Tag, "v1.") && v.Messages[0].Platform.Name == "metal", err // docs/development/decisions/first-boot.md
		}},
		{"services", func() (bool, error) {
			v, err := c.ServiceList(cs.ctx)
			return err == nil && slices.ContainsFunc(v.Messages[0].Services, func(s *machine.ServiceInfo) bool {
				return s.Id == "etcd" && s.State == "Running" && s.Health.Healthy
			}), err
		}},
		{"etcd members", func() (bool, error) {
			v, err := c.EtcdMemberList(cs.ctx, &machine.EtcdMemberListRequest{})
			return err == nil && len(v.Messages[0].Members) == 3, err
		}},
		{"etcd status", func() (bool, error) {
			v, err := c.EtcdStatus(cs.ctx)
			return err == nil && v.Messages[0].MemberStatus.Leader != 0 && len(v.Messages[0].MemberStatus.Errors) == 0, err
		}},
		{"memory", func() (bool, error) {
			v, err := c.Memory(cs.ctx)
			return err == nil && v.Messages[0].Meminfo.Memtotal > 1<<20, err
		}},
		{"processes", func() (bool, error) {
			v, err := c.Processes(cs.ctx)
			return err == nil && len(v.Messages[0].Processes) > 5, err
		}},
		{"containers of Talos", func() (bool, error) {
			v, err := c.Containers(cs.ctx, constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD)
			return err == nil && len(v.Messages[0].Containers) > 2, err
		}},
		{"containers of pods", func() (bool, error) {
			v, err := c.Containers(cs.ctx, constants.K8sContainerdNamespace, common.ContainerDriver_CRI)
			return err == nil && slices.ContainsFunc(v.Messages[0].Containers, func(i *machine.ContainerInfo) bool { return strings.Contains(i.Image, "kube-apiserver") }), err
		}},
		{"mounts", func() (bool, error) {
			v, err := c.Mounts(cs.ctx)
			return err == nil && slices.ContainsFunc(v.Messages[0].Stats, func(s *machine.MountStat) bool { return s.MountedOn == "/var" }), err
		}},
		{"time", func() (bool, error) {
			v, err := c.Time(cs.ctx)
			return err == nil && v.Messages[0].Localtime.IsValid() && v.Messages[0].Server != "", err
		}},
		{"list", func() (bool, error) {
			stream, err := c.LS(cs.ctx, &machine.ListRequest{Root: "/"})
			names, err := collectStream(stream, err, (*machine.FileInfo).GetRelativeName)
			return slices.Contains(names, "etc") && slices.Contains(names, "var"), err
		}},
		{"usage", func() (bool, error) {
			stream, err := c.DiskUsage(cs.ctx, &machine.DiskUsageRequest{Paths: []string{"/var"}})
			sizes, err := collectStream(stream, err, (*machine.DiskUsageInfo).GetSize)
			return len(sizes) > 0 && sizes[0] > 0, err
		}},
		{"read", func() (bool, error) {
			r, err := c.Read(cs.ctx, "/etc/os-release")
			if err != nil {
				return false, err
			}
			text, err := io.ReadAll(r)
			return strings.Contains(string(text), "ID=talos"), err
		}},
		{"kubeconfig", func() (bool, error) {
			text, err := c.Kubeconfig(cs.ctx)
			return strings.Contains(string(text), "client-certificate-data"), err
		}},
		{"etcd snapshot", func() (bool, error) {
			r, err := c.EtcdSnapshot(cs.ctx, &machine.EtcdSnapshotRequest{})
			if err != nil {
				return false, err
			}
			data, err := io.ReadAll(r)
			return len(data)%512 == 32, err // talosctl expects a trailing checksum
		}},
		{"copy", func() (bool, error) {
			r, err := c.Copy(cs.ctx, "/etc/hosts")
			if err != nil {
				return false, err
			}
			head, err := tar.NewReader(gunzip(t, r)).Next()
			return err == nil && head.Size > 0, err
		}},
	} {
		if good, err := r.good(); err != nil || !good {
			t.Errorf("%s: good %v, %v", r.what, good, err)
		}
	}
}

// testTalosResources covers talosctl get.
func (cs *clientSuite) testTalosResources(t *testing.T) {
	c := cs.controlPlaneClient(t)
	if all, err := safe.StateListAll[*cluster.Member](cs.ctx, c.COSI); err != nil || all.Len() != 5 {
		t.Errorf("members: %d, %v", all.Len(), err)
	}
	status, err := safe.StateGetByID[*runtime.MachineStatus](cs.ctx, c.COSI, runtime.MachineStatusID)
	if err != nil || status.TypedSpec().Stage != runtime.MachineStageRunning || !status.TypedSpec().Status.Ready {
		t.Errorf("machinestatus: %+v, %v", status, err)
	}

	mc, err := safe.StateGetByID[*config.MachineConfig](cs.ctx, c.COSI, config.ActiveID)
	if err != nil || mc.Provider().RawV1Alpha1() == nil {
		t.Errorf("machineconfig: %v", err)
	}
	if disk, err := safe.StateGetByID[*block.Disk](cs.ctx, c.COSI, "sda"); err != nil || disk.TypedSpec().Size < 10<<30 {
		t.Errorf("disks: %+v, %v", disk, err)
	}

	links, err := safe.StateListAll[*network.LinkStatus](cs.ctx, c.COSI)
	if err != nil || links.Len() < 2 {
		t.Errorf("links: %d, %v", links.Len(), err)
	}
	if _, err := safe.StateGetByID[*network.AddressStatus](cs.ctx, c.COSI, "enp1s0/"+cs.cloudServerAddress(t, "control-plane-2")+"/32"); err != nil {
		t.Errorf("addresses: %v", err)
	}

	extensions, err := safe.StateListAll[*runtime.ExtensionStatus](cs.ctx, c.COSI)
	if err != nil || extensions.Len() != 1 || extensions.Get(0).TypedSpec().Metadata.Name != "schematic" || len(extensions.Get(0).TypedSpec().Metadata.Version) != 64 {
		t.Errorf("extensions: %d, %v", extensions.Len(), err)
	}
	for _, id := range []resource.ID{constants.MetaPartitionLabel, constants.StatePartitionLabel, constants.EphemeralPartitionLabel} {
		if v, err := safe.StateGetByID[*block.VolumeStatus](cs.ctx, c.COSI, id); err != nil || v.TypedSpec().Phase != block.VolumePhaseReady || v.TypedSpec().Location == "" {
			t.Errorf("volumestatus %s: %+v, %v", id, v, err)
		}
	}

	if kind, err := c.ResolveResourceKind(cs.ctx, new(resource.Namespace), "machinestatus"); err != nil || kind.TypedSpec().Type != runtime.MachineStatusType {
		t.Errorf("the name on the command line: %v, %v", kind, err)
	}
}

// testTalosStreams covers logs and dmesg, with and without following.
func (cs *clientSuite) testTalosStreams(t *testing.T) {
	c := cs.controlPlaneClient(t)
	for _, follow := range []bool{false, true} {
		ctx, cancel := context.WithCancel(cs.ctx)
		logs, err := c.Logs(ctx, constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD, "kubelet", follow, -1)
		if text := readStreamUntil(t, logs, err, "Health check successful"); text == "" {
			t.Errorf("logs, follow %v", follow)
		}
		dmesg, err := c.Dmesg(ctx, follow, false)
		if text := readStreamUntil(t, dmesg, err, "boot sequence"); text == "" {
			t.Errorf("dmesg, follow %v", follow)
		}
		cancel()
	}
	logs, err := c.Logs(cs.ctx, constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD, "nosuch", false, -1)
	if _, err = collectStream(logs, err, (*common.Data).GetBytes); err == nil || !strings.Contains(err.Error(), "nosuch") {
		t.Errorf("the log of nothing: %v", err)
	}
}

func collectStream[M, V any](stream interface{ Recv() (*M, error) }, err error, convert func(*M) V) (all []V, _ error) {
	for err == nil {
		var m *M
		if m, err = stream.Recv(); err == nil {
			all = append(all, convert(m))
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return all, err
}

// readStreamUntil reads a stream until its text contains what.
func readStreamUntil(t *testing.T, stream interface{ Recv() (*common.Data, error) }, err error, what string) string {
	t.Helper()
	var text strings.Builder
	for err == nil && !strings.Contains(text.String(), what) {
		var m *common.Data
		if m, err = stream.Recv(); err == nil {
			text.Write(m.GetBytes())
		}
	}
	if err != nil {
		t.Errorf("it ends before %q: %v", what, err)
		return ""
	}
	return text.String()
}

func gunzip(t *testing.T, r io.Reader) io.Reader {
	t.Helper()
	z, err := gzip.NewReader(r)
	if err != nil {
		t.Fatal(err)
	}
	return z
}

// testTalosHealth makes the call behind talosctl health --server.
func (cs *clientSuite) testTalosHealth(t *testing.T) {
	stream, err := cs.controlPlaneClient(t).ClusterHealthCheck(cs.ctx, 20*time.Second, nil)
	if err != nil {
		t.Fatal(err)
	}
	var messages []string
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("after %q: %v", messages, err)
		}
		messages = append(messages, m.Message)
	}
	if len(messages) < 10 {
		t.Errorf("it checked only %q", messages)
	}
}

// testTalosRoles covers the roles in Talos' RBAC guide.
func (cs *clientSuite) testTalosRoles(t *testing.T) {
	address := cs.cloudServerAddress(t, "control-plane-2")
	admin := cs.controlPlaneClient(t)
	calls := map[string]func(c *talos.Client) error{
		"version":  func(c *talos.Client) error { _, err := c.Version(cs.ctx); return err },
		"services": func(c *talos.Client) error { _, err := c.ServiceList(cs.ctx); return err },
		"members":  func(c *talos.Client) error { _, err := safe.StateListAll[*cluster.Member](cs.ctx, c.COSI); return err },
		"etcd members": func(c *talos.Client) error {
			_, err := c.EtcdMemberList(cs.ctx, &machine.EtcdMemberListRequest{})
			return err
		},
		"snapshot": func(c *talos.Client) error {
			r, err := c.EtcdSnapshot(cs.ctx, &machine.EtcdSnapshotRequest{})
			if err == nil {
				_, err = io.Copy(io.Discard, r)
			}
			return err
		},
		"machineconfig": func(c *talos.Client) error {
			_, err := safe.StateListAll[*config.MachineConfig](cs.ctx, c.COSI)
			return err
		},
		"read": func(c *talos.Client) error {
			r, err := c.Read(cs.ctx, "/etc/hosts")
			if err == nil {
				_, err = io.Copy(io.Discard, r)
			}
			return err
		},
		"kubeconfig": func(c *talos.Client) error { _, err := c.Kubeconfig(cs.ctx); return err },
		"restart":    func(c *talos.Client) error { _, err := c.ServiceRestart(cs.ctx, "nosuch"); return err },
		"apply": func(c *talos.Client) error {
			_, err := c.ApplyConfiguration(cs.ctx, &machine.ApplyConfigurationRequest{Data: []byte("version: v1alpha1\n"), DryRun: true})
			return err
		},
		"bootstrap": func(c *talos.Client) error { return c.Bootstrap(cs.ctx, &machine.BootstrapRequest{}) },
	}
	for role, may := range map[string][]string{
		"os:admin":       {"version", "services", "members", "etcd members", "snapshot", "machineconfig", "read", "kubeconfig", "restart", "apply", "bootstrap"},
		"os:operator":    {"version", "services", "members", "etcd members", "snapshot", "restart"},
		"os:reader":      {"version", "services", "members", "etcd members"},
		"os:etcd:backup": {"etcd members", "snapshot"},
	} {
		made, err := admin.GenerateClientConfiguration(cs.ctx, &machine.GenerateClientConfigurationRequest{Roles: []string{role}, CrtTtl: durationpb.New(time.Hour)})
		if err != nil {
			t.Fatal(err)
		}
		cfg, err := clientconfig.FromBytes(made.Messages[0].Talosconfig)
		if err != nil {
			t.Fatal(err)
		}
		c := cs.talosClient(t, cfg, address)
		for name, call := range calls {
			denied := talos.StatusCode(call(c)) == codes.PermissionDenied
			if denied == slices.Contains(may, name) {
				t.Errorf("%s, %s: denied %v", role, name, denied)
			}
		}
	}
}

// testTalosRejections covers a second bootstrap, on a control plane and on a worker, and an invalid config.
func (cs *clientSuite) testTalosRejections(t *testing.T) {
	if err := cs.controlPlaneClient(t).Bootstrap(cs.ctx, &machine.BootstrapRequest{}); talos.StatusCode(err) != codes.AlreadyExists {
		t.Errorf("a second bootstrap: %v", err)
	}
	worker := cs.talosClient(t, cs.talos, cs.cloudServerAddress(t, "worker-2"))
	if err := worker.Bootstrap(cs.ctx, &machine.BootstrapRequest{}); talos.StatusCode(err) != codes.Unimplemented {
		t.Errorf("bootstrap of a worker: %v", err)
	}
	if _, err := worker.ApplyConfiguration(cs.ctx, &machine.ApplyConfigurationRequest{Data: []byte("machine: {type: nonsense}\n"), Mode: machine.ApplyConfigurationRequest_AUTO}); talos.StatusCode(err) != codes.InvalidArgument {
		t.Errorf("nonsense as config: %v", err)
	}
	if _, err := maintenanceClient(cs.ctx, t, cs.cloudServerAddress(t, "worker-2")).Version(cs.ctx); err == nil {
		t.Error("a configured node answers without a certificate")
	}
}
