package patches

import (
	"context"
	"net"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// StandaloneKey names the value that an install sets if it upgrades its node before the node joins the cluster.
const StandaloneKey = "standalone"

// FirstConfig returns the machine config that an install hands to its server. See machineconfig.Standalone.
func (r *Renderer) FirstConfig(ctx context.Context, s fleet.Server, installID string) ([]byte, error) {
	cfg, err := r.MachineConfig(ctx, s)
	if err != nil {
		return nil, err
	}
	standalone, err := r.Store.OperationValue(ctx, installID, StandaloneKey)
	if err != nil || len(standalone) == 0 {
		return cfg.YAML, err
	}

	config, err := machineconfig.Standalone(cfg.YAML)
	if err != nil || s.Assignment.Role == fleet.ControlPlane || machineconfig.UsesDiscoveryService(config) {
		return config, err
	}
	return r.withControlPlaneEndpoint(ctx, config, cfg.Cluster, s)
}

// withControlPlaneEndpoint makes a control plane the endpoint of a standalone worker. Without Kubernetes and discovery, the worker
// asks only that host for its certificate, on a port that a load balancer rarely forwards. Source: talos
// controllers/k8s/static_endpoint.go.
func (r *Renderer) withControlPlaneEndpoint(ctx context.Context, config []byte, c fleet.Cluster, worker fleet.Server) ([]byte, error) {
	planes, err := r.Store.ControlPlanes(ctx, c, fleet.Ready, fleet.Configured, fleet.Installing)
	if err != nil || len(planes) == 0 {
		return config, err
	}
	plane := planes[max(0, slices.IndexFunc(planes, func(s fleet.Server) bool { return s.State == fleet.Ready }))]
	host := plane.Address()
	if worker.Assignment.PrivateIP != "" && plane.Assignment.PrivateIP != "" {
		host = plane.Assignment.PrivateIP
	}
	config, _, err = machineconfig.WithEndpoint(config, "https://"+net.JoinHostPort(host, "6443"))
	return config, err
}
