package privatenet

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// Join carries out the Plan for a server that is about to be installed. Some patches need the server's hardware facts,
// so call it again once they are known. It does not add the server to Plan.VSwitch.
func (j Joiner) Join(ctx context.Context, actor string, s *fleet.Server) (Plan, error) {
	p, err := j.Plan(ctx, *s)
	if err != nil {
		return p, err
	}
	if p.couples {
		if err := j.couple(ctx, actor, p); err != nil {
			return p, err
		}
	}
	if p.Address != "" && p.Address != s.Assignment.PrivateIP {
		s.Assignment.PrivateIP = p.Address
		if _, err := j.Store.Assign(ctx, s.ID, s.Assignment); err != nil { // a Conflict if another install was faster
			return p, err
		}
	}
	if err := j.saveNodeNetwork(ctx, actor, &p.cluster); err != nil || p.Address == "" {
		return p, err
	}

	cfg, err := j.Renderer.MachineConfig(ctx, *s)
	if err != nil {
		return p, err
	}
	if err := j.saveFlannelPatch(ctx, actor, p.cluster, cfg); err != nil {
		return p, err
	}
	return p, j.saveServerPatches(ctx, actor, p, *s, cfg)
}

func (j Joiner) couple(ctx context.Context, actor string, p Plan) error {
	c := p.cluster
	driver, err := j.driver(ctx, c)
	if err != nil {
		return err
	}
	if err := driver.AddVSwitchSubnet(ctx, c.Cloud.Network.ID, p.VSwitch.ProviderID, p.Subnet); err != nil {
		// The response may be lost, or another install may have added the subnet.
		if now, _ := j.subnets(ctx, c); now.VSwitchID != p.VSwitch.ProviderID || now.VSwitch != p.Subnet {
			return err
		}
	}
	text := fmt.Sprintf("%s: coupled vSwitch %s with Cloud network %s at %s", c.Name, p.VSwitch.Name, c.CloudNetwork, p.Subnet)
	return j.Store.Audit(ctx, actor, "cluster.update", "cluster", c.ID, text)
}

// saveNodeNetwork records whether a new cluster is private. A destroyed cluster's record may name an earlier network.
func (j Joiner) saveNodeNetwork(ctx context.Context, actor string, c *cluster) error {
	var wanted netip.Prefix
	if c.required {
		wanted = c.network
	}
	if !c.isNew || c.saved == wanted {
		return nil
	}
	c.saved = wanted
	return j.edit(ctx, actor, fleet.ScopeCluster, c.ID, func(layer *fleet.Contents) {
		if old := layer.NodeNetwork(); old.IsValid() && old != wanted {
			delete(layer.Variables, fleet.NodeNetworkVariable)
			layer.Patches = slices.DeleteFunc(layer.Patches, func(p fleet.Patch) bool {
				return p.Name == machineconfig.FlannelPatch
			})
		}
		if layer.Variables == nil {
			layer.Variables = map[string]string{}
		}
		if wanted.IsValid() {
			layer.Variables[fleet.NodeNetworkVariable] = wanted.String()
		}
	})
}

// saveFlannelPatch acts for the first control plane of a private cluster. The patch comes first, so that the user's win.
func (j Joiner) saveFlannelPatch(ctx context.Context, actor string, c cluster, cfg patches.ServerConfig) error {
	hasControlPlane := !c.BootstrappedAt.IsZero() || slices.ContainsFunc(c.members, func(s fleet.Server) bool {
		return s.Assignment.Role == fleet.ControlPlane && hasConfig(s)
	})
	if !c.saved.IsValid() || cfg.Input.Role != fleet.ControlPlane || hasControlPlane {
		return nil
	}
	added, err := machineconfig.FlannelPatches(cfg.Input, cfg.YAML, c.network)
	if err != nil || len(added) == 0 {
		return err
	}
	return j.edit(ctx, actor, fleet.ScopeCluster, c.ID, func(layer *fleet.Contents) {
		if layer.PatchIndex(machineconfig.FlannelPatch) < 0 {
			layer.Patches = slices.Concat(added, layer.Patches)
		}
	})
}

func (j Joiner) saveServerPatches(ctx context.Context, actor string, p Plan, s fleet.Server, cfg patches.ServerConfig) error {
	if p.Subnet.IsValid() && s.Facts.At.IsZero() {
		return nil
	}
	added, err := machineconfig.CloudNetworkPatches(cfg.Input, cfg.YAML, p.mac, p.cluster.network.String())
	if err != nil {
		return err
	}
	var routing []fleet.Patch
	switch {
	case p.Subnet.IsValid():
		routing, err = j.vlanPatches(ctx, p, s, cfg.Input)
	case s.Provider == fleet.HetznerCloud && p.cluster.saved.IsValid():
		routing, err = machineconfig.MetadataRoutePatches(cfg.Input, cfg.YAML)
	}
	if err != nil {
		return err
	}

	return j.edit(ctx, actor, fleet.ScopeServer, s.ID, func(layer *fleet.Contents) {
		for _, patch := range slices.Concat(added, routing) {
			switch i := layer.PatchIndex(patch.Name); {
			case i < 0:
				layer.Patches = append(layer.Patches, patch)
			case patch.Name == machineconfig.InterfacePatch && !strings.Contains(layer.Patches[i].Text, p.mac):
				layer.Patches[i] = patch // the server was attached again
			}
		}
	})
}

// vlanPatches returns nothing if the server's machine config already has its private address.
func (j Joiner) vlanPatches(ctx context.Context, p Plan, s fleet.Server, in machineconfig.Input) ([]fleet.Patch, error) {
	configured, err := j.configuredNetwork(ctx, s)
	if err != nil || slices.ContainsFunc(configured.Addresses, p.Subnet.Contains) {
		return nil, err
	}
	vlan, err := recipe.Get("vswitch-vlan")
	if err != nil {
		return nil, err
	}
	result, err := vlan.Apply(cmp.Or(in.Form, in.TalosVersion), recipe.Params{
		"address": fmt.Sprintf("${private_ip}/%d", p.Subnet.Bits()),
		"routes":  fmt.Sprintf("%s=%s", p.cluster.network, p.gateway()),
		"dhcp":    !slices.ContainsFunc(configured.Addresses, func(a netip.Addr) bool { return a.String() == s.IPv4 }),
	})
	if err != nil {
		return nil, err
	}
	return []fleet.Patch{{Name: machineconfig.InterfacePatch, Text: result.Patches[0].Text}}, nil
}

func (j Joiner) edit(ctx context.Context, actor string, scope fleet.Scope, owner string, edit func(*fleet.Contents)) error {
	ref, opts := fleet.LayerRef{Scope: scope, Owner: owner}, patches.SaveOptions{Reason: "Cloud network settings"}
	_, err := j.EditLayer(ctx, actor, ref, opts, func(layer *fleet.Contents) error {
		edit(layer)
		return nil
	})
	return err
}

// IsGenerated reports whether Join writes a patch for each server of c, so that a replacement must not inherit it.
func IsGenerated(c fleet.Cluster, p fleet.Patch) bool {
	pinsPublicAddress := strings.Contains(p.Text, "${public_ip}") // valid for any server
	return c.CloudNetwork != "" && machineconfig.IsServerNetworkPatch(p.Name) && !pinsPublicAddress
}
