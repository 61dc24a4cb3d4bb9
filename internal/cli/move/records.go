package move

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// checkRecords refuses a move that would harm what the manager runs, and warns of everything that is tied to this computer.
func (c *dataCopy) checkRecords(ctx context.Context, s *store.Store, last map[string]string, p *Plan) error {
	if err := checkIdle(ctx, s); err != nil {
		return err
	}
	if err := c.checkOwnServers(ctx, s, p); err != nil {
		return err
	}
	records, err := s.Records(ctx, nil)
	if err != nil {
		return err
	}
	if err := c.checkDiskKeys(ctx, s, records.Layers(""), last["KMS_LISTEN"]); err != nil {
		return err
	}
	if err := c.checkFirewalls(ctx, s, records, p); err != nil {
		return err
	}
	c.checkPatches(records.Layers(""), last)
	if old := last["HOST"]; old != "" && !strings.EqualFold(withScheme(old), p.URL) {
		c.warnf("Nodes that pulled their machine config request it from %s again after a reset, unless they have since been upgraded. "+
			"Keep that name until all are upgraded: its next owner could configure them.", withScheme(old))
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
	names := lists.Map(active, func(op fleet.Operation) string { return op.Kind + " " + op.ID })
	return fleet.Errorf(fleet.Conflict, "operations are still active: %s", fleet.JoinTruncated(names, 3)).
		WithHint("wait for them, or cancel them: %s", fleet.Command("operation list", ""))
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

// kmsKey matches a disk key of kind kms, in YAML or JSON.
var kmsKey = regexp.MustCompile(`\bkms["']?:[\s{]`)

// checkDiskKeys refuses a move while disks may get their keys from this manager. Even the same name does not help: the scheme
// changes with TLS, and a node that cannot boot takes no patch. The port tells nothing, because it may be forwarded.
func (c *dataCopy) checkDiskKeys(ctx context.Context, s *store.Store, layers []fleet.Layer, listen string) error {
	servers, err := s.Servers(ctx, store.ServerFilter{})
	if err != nil {
		return err
	}
	volumes, err := s.VolumeConfigs(ctx)
	if err != nil {
		return err
	}
	uses := findKMSPatches(layers)
	var unapplied []string
	for _, v := range servers {
		if v.IsNode() && kmsKey.Match(volumes[v.ID]) {
			uses = append(uses, "node "+v.Hostname())
		}
		if v.DriftedFields > 0 || v.PendingReboot.IsPending() {
			unapplied = append(unapplied, v.Hostname())
		}
	}

	switch {
	case listen == "" && len(uses) > 0:
		c.warnf("There are kms keys in %s. If their key server is on the local machine, these disks still depend on it.", fleet.JoinTruncated(uses, 3))
	case listen == "":
	case len(uses) > 0:
		return fleet.Errorf(fleet.Refused, "encrypted disks could not be unlocked after the move: KMS_LISTEN is set, and there are kms keys in %s", fleet.JoinTruncated(uses, 3)).
			WithHint("switch these disks to another key type first, and back to kms after the move: docs/guides/security.md. " +
				"If they use another key server, restart the manager without KMS_LISTEN")
	case len(unapplied) > 0:
		return fleet.Errorf(fleet.Refused, "KMS_LISTEN is set, and nodes with unapplied changes may still get their disk keys from this manager: %s", fleet.JoinTruncated(unapplied, 3)).
			WithHint("apply the changes first, and reboot the nodes that require it")
	default:
		c.warnf("KMS_LISTEN is set, but no patch or node is known to have a kms key. A disk that still has only a kms key cannot be unlocked after the move.")
	}
	return nil
}

func findKMSPatches(layers []fleet.Layer) (found []string) {
	for _, l := range layers {
		for _, patch := range l.Patches {
			if !patch.Off && kmsKey.MatchString(patch.Text) {
				found = append(found, "patch "+patch.Name)
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// checkPatches warns of patches that send nodes to a port of the manager.
func (c *dataCopy) checkPatches(layers []fleet.Layer, last map[string]string) {
	for _, setting := range nodeListeners {
		_, port, err := net.SplitHostPort(last[setting])
		if err != nil {
			continue
		}
		if uses := fleet.JoinTruncated(findAddresses(layers, port), 3); uses != "" {
			c.warnf("Nodes will still use %s (%s). Unless that will point to the server, update and apply it after the move.", uses, setting)
		}
	}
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
	c.warnf("Installs did not finish on %s. These servers may request their machine config from %s: after the move, reinstall them instead of retrying.",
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
			c.warnf("The backups of cluster %s stay on the local machine, in %s. New backups fail until you set S3 storage or a directory on the server: %s",
				cluster.Name, plan.Destination, fleet.Command("cluster backup plan", cluster.Name, "--to="+remoteDataDir+"/cluster-backups"))
		}
	}
	return nil
}
