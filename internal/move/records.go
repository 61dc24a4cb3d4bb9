package move

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// checkRecords refuses a move that would harm what the manager runs, and warns of everything that is tied to this computer.
func (c *dataCopy) checkRecords(ctx context.Context, s *store.Store, last map[string]string, p *Plan) error {
	if err := checkIdle(ctx, s); err != nil {
		return err
	}
	if err := c.checkOwnServers(ctx, s, p); err != nil {
		return err
	}
	if err := c.checkPatches(ctx, s, last); err != nil {
		return err
	}
	if old := last["HOST"]; old != "" && !strings.EqualFold(withScheme(old), p.URL) {
		if err := c.checkStoppedInstalls(ctx, s, withScheme(old)); err != nil {
			return err
		}
	}
	return c.checkBackupPlans(ctx, s)
}

func checkIdle(ctx context.Context, s *store.Store) error {
	active, err := s.Operations(ctx, store.OperationFilter{Active: true})
	if err != nil || len(active) == 0 {
		return err
	}
	var names []string
	for _, op := range active {
		names = append(names, op.Kind+" "+op.ID)
	}
	return fleet.Errorf(fleet.Conflict, "operations have not ended: %s", fleet.JoinTruncated(names, 3)).
		WithHint("let them end, or cancel them: %s", fleet.Command("operation list", ""))
}

// checkOwnServers refuses a destination that the manager would wipe.
func (c *dataCopy) checkOwnServers(ctx context.Context, s *store.Store, p *Plan) error {
	servers, err := s.Servers(ctx, store.ServerFilter{})
	if err != nil {
		return err
	}
	for _, v := range servers {
		network, _ := netip.ParsePrefix(v.IPv6Net)
		if !slices.ContainsFunc(p.addresses, func(a netip.Addr) bool { return a.String() == v.IPv4 || a.String() == v.IPv6 || network.Contains(a) }) {
			continue
		}
		if v.Assignment.Assigned() {
			return fleet.Errorf(fleet.Refused, "%s is this manager's server %s, which is assigned to a cluster: its install would erase the manager", p.Server, v.Name).
				WithHint("choose a server outside of your clusters")
		}
		c.warnf("The manager lists its new server as %s. Never install or rescue that one.", v.Name)
	}
	return nil
}

// checkPatches finds patches that send nodes to a port of the manager.
func (c *dataCopy) checkPatches(ctx context.Context, s *store.Store, last map[string]string) error {
	records, err := s.Records(ctx, nil)
	if err != nil {
		return err
	}
	for _, setting := range nodeListeners {
		_, port, err := net.SplitHostPort(last[setting])
		if err != nil {
			continue
		}
		uses := fleet.JoinTruncated(findAddresses(records.Layers(""), port), 3)
		switch {
		case uses == "":
		case setting == "KMS_LISTEN": // even under the same name: the scheme changes with TLS, and a node that cannot boot takes no patch
			return fleet.Errorf(fleet.Refused, "encrypted disks would no longer open after the move: nodes get their keys from %s", uses).
				WithHint("change these disks to another kind of key first, and back to kms after the move: docs/security.md")
		default:
			c.warnf("Nodes will still use %s (%s). Unless that will lead to the server, change it after the move, and apply it.", uses, setting)
		}
	}
	return nil
}

// findAddresses describes the addresses with this port in patches and variables.
func findAddresses(layers []fleet.Layer, port string) []string {
	pattern := regexp.MustCompile(`(\[[0-9a-fA-F:]+\]|[\w.${}-]+):` + regexp.QuoteMeta(port) + `\b`)
	found := map[string]bool{}
	search := func(place, text string) {
		for _, address := range pattern.FindAllString(text, -1) {
			found[address+" in "+place] = true
		}
	}

	for _, l := range layers {
		for _, patch := range l.Patches {
			if !patch.Off {
				search("patch "+patch.Name, patch.Text)
			}
		}
		for name, value := range l.Variables {
			search("variable "+name, value)
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// checkStoppedInstalls warns of servers whose disks may name the old address for their machine config.
func (c *dataCopy) checkStoppedInstalls(ctx context.Context, s *store.Store, oldURL string) error {
	stopped, err := s.Operations(ctx, store.OperationFilter{Kind: verb.Install.Kind, States: []fleet.OperationState{fleet.Failed}, Latest: true})
	if err != nil {
		return err
	}
	var ids []string
	for _, op := range stopped {
		ids = append(ids, op.ServerID)
	}
	if len(ids) == 0 {
		return nil
	}

	names, err := s.ServerNames(ctx, ids)
	c.warnf("Installs have stopped on %s. These servers may ask %s for their machine config: after the move, install them again instead of retrying.",
		fleet.JoinTruncated(slices.Sorted(maps.Values(names)), 5), oldURL)
	return err
}

func (c *dataCopy) checkBackupPlans(ctx context.Context, s *store.Store) error {
	clusters, err := s.Clusters(ctx)
	if err != nil {
		return err
	}
	for _, cluster := range clusters {
		plan, err := s.BackupPlan(ctx, cluster.ID)
		if err != nil {
			return err
		}
		if plan.Destination != "" && !fleet.IsBucket(plan.Destination) {
			c.warnf("The backups of cluster %s stay here, in %s. New ones fail until you name S3 storage or a folder on the server: %s",
				cluster.Name, plan.Destination, fleet.Command("cluster backup plan", cluster.Name, "--to="+remoteDataDir+"/cluster-backups"))
		}
	}
	return nil
}
