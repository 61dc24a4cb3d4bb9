package simulator

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// ExternalCluster describes a cluster that is created without the manager, from the files of `talosctl gen config` and with
// talosctl's own client.
type ExternalCluster struct {
	TalosVersion                                  string // v1.14.1
	ControlPlaneConfig, WorkerConfig, Talosconfig []byte
	ControlPlanes, Workers                        []*world.Machine // etcd is bootstrapped on the first
	// Schematics holds the IDs of images with a talos.config argument. These machines fetch their configs, and get none applied.
	Schematics map[*world.Machine]string
}

// CreateExternalCluster installs Talos on each machine's first disk, erasing it, applies the configs in maintenance mode and
// bootstraps etcd. It returns when etcd is running and all workers respond.
func (s *Simulator) CreateExternalCluster(ctx context.Context, e ExternalCluster) error {
	for i, m := range append(e.ControlPlanes[:len(e.ControlPlanes):len(e.ControlPlanes)], e.Workers...) {
		image, err := s.Factory.ImageSpec(cmp.Or(e.Schematics[m], factory.VanillaID), e.TalosVersion, "metal", m.Arch)
		if err != nil {
			return err
		}
		m.CutPower()
		if err := world.InstallImage(m.Disks[0], image); err != nil {
			return err
		}
		m.PowerOn()
		if e.Schematics[m] != "" {
			continue
		}
		config := e.ControlPlaneConfig
		if i >= len(e.ControlPlanes) {
			config = e.WorkerConfig
		}
		address := m.Addresses()[0].String()
		apply := func(ctx context.Context, c *client.Client) error {
			_, err := c.ApplyConfiguration(ctx, &machine.ApplyConfigurationRequest{Data: config})
			if err != nil && strings.Contains(err.Error(), "certificate required") { // it has the config, and its answer to that was lost
				return nil
			}
			return err
		}
		if err := s.retryTalosCall(ctx, "apply the config to "+m.Name, apply, client.WithMaintenanceMode(address, nil), client.WithEndpoints(address)); err != nil {
			return err
		}
	}

	admin, err := clientconfig.FromBytes(e.Talosconfig)
	if err != nil {
		return err
	}
	first := e.ControlPlanes[0].Addresses()[0].String()
	err = s.retryTalosCall(ctx, "bootstrap etcd", func(ctx context.Context, c *client.Client) error {
		return c.Bootstrap(ctx, &machine.BootstrapRequest{})
	}, client.WithConfig(admin), client.WithEndpoints(first))
	if err != nil {
		return err
	}
	err = s.retryTalosCall(ctx, "wait for etcd", func(ctx context.Context, c *client.Client) error {
		services, err := c.ServiceInfo(ctx, "etcd")
		if err == nil && !slices.ContainsFunc(services, func(i client.ServiceInfo) bool { return i.Service.GetState() == "Running" }) {
			err = fmt.Errorf("etcd does not run yet: %v", services)
		}
		return err
	}, client.WithConfig(admin), client.WithEndpoints(first))
	if err != nil {
		return err
	}
	for _, m := range e.Workers { // a worker's API responds once a control plane has issued its certificate
		getVersion := func(ctx context.Context, c *client.Client) error {
			_, err := c.Version(ctx)
			return err
		}
		if err := s.retryTalosCall(ctx, "wait for "+m.Name, getVersion, client.WithConfig(admin), client.WithEndpoints(m.Addresses()[0].String())); err != nil {
			return err
		}
	}
	return nil
}

// retryTalosCall retries a call until it succeeds, for up to an hour of simulated time.
func (s *Simulator) retryTalosCall(ctx context.Context, action string, call func(context.Context, *client.Client) error, options ...client.OptionFunc) error {
	// A booting machine drops connections. gRPC would wait 20 real seconds each time, which is many simulated minutes.
	dial := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, s.World.RealDuration(time.Minute))
		defer cancel()
		return s.Dial(ctx, "tcp", address)
	})
	fastReconnect := grpc.WithConnectParams(grpc.ConnectParams{
		Backoff: backoff.Config{BaseDelay: s.World.RealDuration(2 * time.Second), Multiplier: 1, MaxDelay: s.World.RealDuration(2 * time.Second)}, MinConnectTimeout: 2 * time.Second,
	})
	c, err := client.New(ctx, append(options, client.WithGRPCDialOptions(dial, fastReconnect))...)
	if err != nil {
		return err
	}
	defer c.Close()
	for range 1800 {
		callCtx, cancel := context.WithTimeout(ctx, 30*time.Second) // generous: a call that timed out but took effect would fail on retry
		err = call(callCtx, c)
		cancel()
		if err == nil || !s.World.Sleep(ctx, 2*time.Second) {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", action, err)
	}
	return ctx.Err()
}
