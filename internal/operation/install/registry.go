package install

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// registryProbeURL names a manifest, because some addresses are blocked only by the backend that the registry redirects to.
const registryProbeURL = "https://" + machineconfig.KubernetesRegistry + "/v2/pause/manifests/3.10"

// checkRegistryAccess refuses a Hetzner server whose address the Kubernetes registry blocks, because its node would never become
// Ready. Servers that were added by address are not checked: their rescue system may use another network than Talos.
func (o *Operations) checkRegistryAccess(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if s.Provider == fleet.Manual {
		return nil
	}
	cfg, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return err
	}
	if needed, err := machineconfig.NeedsKubernetesRegistry(cfg.YAML); err != nil || !needed {
		return err
	}

	session, err := o.openPinnedRescue(ctx, run, s)
	if err != nil {
		return err
	}
	defer session.Close()
	// The rescue system prefers IPv6, which Talos does not configure at Hetzner by default.
	if blocked, err := session.IsForbidden(ctx, registryProbeURL, s.IPv4 != ""); err != nil || !blocked {
		return err
	}
	return fleet.Errorf(fleet.Refused, "%s returns 403 Forbidden to %s, so %s could not pull the Kubernetes images: the registry blocks some Hetzner IP addresses",
		machineconfig.KubernetesRegistry, s.Address(), s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeRegistryBlocked, Address: s.Address()}).
		WithHint("%s. Or configure a registry mirror (%s), then %s",
			otherAddressHint(s, cfg.Cluster), fleet.Command("recipe show", "registry-mirrors"), operation.RetryCommand(run))
}

func otherAddressHint(s fleet.Server, c fleet.Cluster) fleet.Advice {
	if s.Provider != fleet.HetznerCloud {
		return fleet.Advicef("ask Hetzner support for another IP address")
	}
	create := fleet.Command("server create", "",
		"--cluster", c.Name, "--role", string(s.Assignment.Role), "--type", s.Product, "--location", s.Location)
	hint := fleet.Advicef("create another server first, so that it gets another address: %s", create)
	if operation.EndpointPointsTo(c.Endpoint, s) {
		hint = fleet.Advicef("%s. Move the endpoint to it: %s", hint, fleet.Command("cluster endpoint", c.Name, "https://HOST:6443"))
	}
	return fleet.Advicef("%s. Then delete this server: %s", hint, fleet.Command("server destroy", s.Ref()))
}
