package operationtest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// BootNodes turns assigned servers into a running cluster, with the records that their installs would leave. It skips the rescue
// system and runs no operation: the image is put on the disk directly, and the config is pushed in maintenance mode. The first
// server is a control plane, and is bootstrapped.
func (l *Lab) BootNodes(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		l.writeImage(t, l.Server(t, name))
	}
	for _, name := range names {
		l.retry(t, name+" to take its config", func(ctx context.Context) error {
			err := l.pushConfig(ctx, l.Server(t, name))
			if err != nil && l.Ops.Prober.Talos(ctx, l.Server(t, name)).Configured {
				return nil // on a busy machine, the node may take its config although the call fails
			}
			return err
		})
		l.SetState(t, name, fleet.Configured)
	}

	first := l.Server(t, names[0])
	l.retry(t, "the bootstrap", func(ctx context.Context) error { return l.bootstrap(ctx, first) })
	for _, name := range names {
		l.retry(t, name+" to be Ready", func(ctx context.Context) error {
			why, err := l.Ops.NotReadyReason(ctx, l.Server(t, name))
			if why != "" {
				return errors.New(why)
			}
			return err
		})
		l.SetState(t, name, fleet.Ready)
	}
}

// retry calls f every 20 simulated seconds until it succeeds. Each call costs TLS handshakes, while waiting costs almost nothing.
func (l *Lab) retry(t *testing.T, what string, f func(context.Context) error) {
	t.Helper()
	for attempt := 1; ; attempt++ {
		err := l.Ops.Prober.Query(t.Context(), f)
		if err == nil {
			return
		}
		if attempt == 30 {
			t.Fatalf("wait for %s: %v", what, err)
		}
		time.Sleep(20 * l.WorldSecond())
	}
}

// writeImage writes the server's configured Talos image to its first disk and boots it.
func (l *Lab) writeImage(t *testing.T, s fleet.Server) {
	t.Helper()
	rendered, err := l.Ops.Renderer.MachineConfig(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	schematic, err := l.Ops.Factory.CreateSchematic(t.Context(), rendered.Schematic.YAML)
	if err != nil {
		t.Fatal(err)
	}
	m := l.Machine(t, s.Name)
	image, err := l.Sim.Factory.ImageSpec(schematic, rendered.Input.TalosVersion, "metal", m.Arch)
	if err != nil {
		t.Fatal(err)
	}

	m.CutPower()
	if err := world.InstallImage(m.Disks[0], image); err != nil {
		t.Fatal(err)
	}
	m.StartBooted()
}

// pushConfig reads the facts of a server in maintenance mode, gives it its config, and records it as installed.
func (l *Lab) pushConfig(ctx context.Context, s fleet.Server) error {
	node, err := talos.OpenMaintenance(ctx, s.Address(), "", l.Dial)
	if err != nil {
		return err
	}
	defer node.Close()
	facts, err := node.Facts(ctx)
	if err != nil {
		return err
	}
	if len(facts.Disks) == 0 {
		return errors.New("it has not found its disks")
	}
	rendered, err := l.Ops.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return err
	}

	facts.At, facts.Architecture = l.Now(), s.Architecture
	disk := facts.Disks[0]
	err = errors.Join(
		l.Store.SetFacts(ctx, s.ID, facts),
		l.Store.SetInstalled(ctx, s.ID, fleet.InstallRecord{Disk: disk.ID(), Serial: disk.Serial, ClusterID: rendered.Cluster.ID, Cluster: rendered.Cluster.Name, At: l.Now()}),
		l.Store.SetNodeVersions(ctx, s.ID, rendered.Input.TalosVersion, ""),
		l.Store.SetLastNodeUUID(ctx, s.ID, facts.UUID),
	)
	if err == nil {
		_, err = node.ApplyAuto(ctx, rendered.YAML)
	}
	return err
}

func (l *Lab) bootstrap(ctx context.Context, s fleet.Server) error {
	node, err := l.Ops.Connect(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()
	if _, err := node.BootID(ctx); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // the rest cannot be repeated, so the probe's timeout must not end it
	if err := node.Bootstrap(ctx); err != nil {
		return err
	}
	if _, err := l.Store.ClaimBootstrap(ctx, s.Assignment.ClusterID, s.ID); err != nil {
		return err
	}
	return l.Store.MarkBootstrapped(ctx, s.Assignment.ClusterID, l.Now())
}
