package patches

import (
	"context"
	"net"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// StandaloneKey names the value that an install sets if it upgrades its node before the node joins the cluster.
const StandaloneKey workflow.Key[bool] = "standalone"

// FirstConfig returns the machine config that an install hands to its server. See machineconfig.Standalone and
// machineconfig.WithStartupTaint.
func (r *Renderer) FirstConfig(ctx context.Context, s fleet.Server, installID string) ([]byte, error) {
	cfg, err := r.MachineConfig(ctx, s)
	if err != nil {
		return nil, err
	}
	rules, err := r.Store.NodeRules(ctx, s)
	if err == nil && len(fleet.TaintingRules(&s, rules)) > 0 {
		cfg.YAML, err = machineconfig.WithStartupTaint(cfg.YAML)
	}
	if err != nil {
		return nil, err
	}

	standalone, _, err := StandaloneKey.Read(ctx, r.Store, installID)
	if err != nil || !standalone {
		return cfg.YAML, err
	}

	config, err := machineconfig.Standalone(cfg.YAML)
	if err != nil || s.Assignment.Role == fleet.ControlPlane {
		return config, err
	}
	return r.withControlPlaneEndpoint(ctx, config, cfg.Cluster, s)
}

// withControlPlaneEndpoint makes a control plane the endpoint of a standalone worker. Unless a discovery service answers, the worker
// asks only that host for its certificate, on a port that a load balancer rarely forwards. The endpoint of a worker is in no
// certificate or token, and changes without a reboot. Source: talos controllers/k8s/static_endpoint.go.
func (r *Renderer) withControlPlaneEndpoint(ctx context.Context, config []byte, c fleet.Cluster, worker fleet.Server) ([]byte, error) {
	best := []fleet.State{fleet.Ready, fleet.Configured, fleet.Unhealthy, fleet.Installing}
	planes, err := r.Store.ControlPlanes(ctx, c, best...)
	if err != nil || len(planes) == 0 {
		return config, err
	}
	plane := slices.MinFunc(planes, func(a, b fleet.Server) int { return slices.Index(best, a.State) - slices.Index(best, b.State) })
	host := plane.Address()
	if worker.Assignment.PrivateIP != "" && plane.Assignment.PrivateIP != "" {
		host = plane.Assignment.PrivateIP
	}
	config, _, err = machineconfig.WithEndpoint(config, "https://"+net.JoinHostPort(host, "6443"))
	return config, err
}
