package manage

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Assign changes a server's assignment. It fails while the server is being installed. A running node gets the change by an
// apply or an upgrade; see CheckNodeCanChange.
//
// Clearing the cluster of a node frees the server for a new install. The machine, its Node object and etcd are not touched, so
// removing a control plane of a running cluster requires Force.
func (m *Manager) Assign(ctx context.Context, actor, ref string, change client.AssignmentChange) (fleet.Server, error) {
	assigned, err := m.AssignWithoutProbe(ctx, actor, ref, change)
	if err == nil && assigned.Assignment.Assigned() && assigned.State == fleet.Known {
		assigned = m.ProbeNewlyAssigned(ctx, assigned)
	}
	return assigned, err
}

// AssignWithoutProbe is Assign for a server that cannot be a node yet. One that is off would make the probe time out.
func (m *Manager) AssignWithoutProbe(ctx context.Context, actor, ref string, change client.AssignmentChange) (fleet.Server, error) {
	assigned, err := m.assign(ctx, actor, ref, change, false)
	if !errors.Is(err, errNeedsApproval) {
		return assigned, err
	}
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return s, err
	}
	loss := "A single user can then stop it and wipe its disks."
	err = m.WithApproval(ctx, actor, s.Assignment.ClusterID, "assign-server", describeRelease(s), loss, func(ctx context.Context) (err error) {
		assigned, err = m.assign(ctx, actor, s.ID, change, true)
		return err
	})
	return assigned, err
}

func (m *Manager) assign(ctx context.Context, actor, ref string, change client.AssignmentChange, approved bool) (assigned fleet.Server, err error) {
	if err := m.CheckAssignmentBuildable(ctx, ref, change); err != nil { // calls the image factory, so do it before taking locks
		return assigned, err
	}
	var to patches.ServerChange
	err = m.CheckAndWrite(ctx, func(t *patches.Trial) (*patches.PendingWrite, error) {
		to = patches.ServerChange{}
		s, err := m.Store.Server(ctx, ref)
		if err != nil {
			return nil, err
		}
		leaves := change.Cluster != nil && *change.Cluster == ""
		if err := m.CheckNotInstalling(ctx, s); err != nil {
			return nil, err
		}
		contents := fleet.Contents{}
		if !leaves {
			if to, err = newServerChange(t.Records(), s, change); err != nil {
				return nil, err
			}
			t.SetNextInstall(change.NextInstall)
			if contents, err = t.CheckAssignment(ctx, to); err != nil {
				return nil, err
			}
		}
		if err := m.CheckControlPlaneRemoval(ctx, s, to.After.Assignment, change.Force); err != nil {
			return nil, err
		}
		if !approved {
			if err := m.CheckStaysUnderApproval(ctx, s, to.After.Assignment); err != nil {
				return nil, err
			}
		}
		previous := t.Records().Layer(fleet.ScopeServer, s.ID)
		return &patches.PendingWrite{Action: "assign server " + s.Name, Write: func(e *store.Edit) (err error) {
			if err := writeServerLayer(ctx, e, actor, previous, contents, leaves); err != nil {
				return err
			}
			assigned, err = m.WriteAssignment(ctx, e, actor, s, to.After.Assignment)
			return err
		}}, nil
	})
	if err == nil && assigned.IsNode() {
		m.RecordImageDrift(ctx, store.ServerFilter{IDs: []string{assigned.ID}})
		assigned, err = m.Store.Server(ctx, assigned.ID)
	}
	return assigned, m.SuggestAssignOption(ctx, err, to)
}

// PreviewAssign returns the server before and after an assignment change, for a plan. It writes nothing.
func (m *Manager) PreviewAssign(ctx context.Context, ref string, change client.AssignmentChange) (c patches.ServerChange, err error) {
	records, err := m.Renderer.Records(ctx)
	if err != nil {
		return c, err
	}
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return c, err
	}
	if change.Cluster != nil && *change.Cluster == "" {
		c.Before, c.After = s, s
		c.After.Assignment = fleet.Assignment{}
		return c, nil
	}
	return newServerChange(records, s, change)
}

// writeServerLayer saves a server's own layer along with its assignment. A server that leaves its cluster loses its patches,
// because they may be wrong in the next cluster. They stay in the history.
func writeServerLayer(ctx context.Context, e *store.Edit, actor string, previous fleet.Layer, contents fleet.Contents, leavesCluster bool) error {
	edit := store.LayerEdit{Scope: fleet.ScopeServer, OwnerID: previous.OwnerID, Contents: contents, Verb: store.VerbSave, Actor: actor}
	if leavesCluster {
		edit.Reason = "left its cluster"
		discard := edit
		discard.Verb = store.VerbDiscard
		if _, err := e.SaveLayer(ctx, discard); err != nil {
			return err
		}
	}
	if contents.Empty() && previous.Empty() {
		return nil
	}
	_, err := e.SaveLayer(ctx, edit)
	return err
}

func (m *Manager) WriteAssignment(ctx context.Context, e *store.Edit, actor string, s fleet.Server, to fleet.Assignment) (fleet.Server, error) {
	before := s
	s, err := e.Assign(ctx, s.ID, to)
	if err != nil {
		return s, err
	}
	leavesRunningNode := before.IsUnadopted() && to.ClusterID != before.Assignment.ClusterID
	if !to.Assigned() && s.State != fleet.Known || leavesRunningNode {
		reason := ""
		if before.IsNode() || leavesRunningNode {
			reason = "It still runs Talos as a node of its old cluster, with that cluster's secrets, until you reinstall it"
		}
		if err := e.SetStateWithReason(ctx, s.ID, s.State, fleet.Known, reason); err != nil {
			return s, err
		}
		s.State, s.StateReason = fleet.Known, reason
	}
	return s, e.Audit(ctx, actor, "server.assign", "server", s.ID, describeAssignment(before, s))
}

func (m *Manager) CheckNotInstalling(ctx context.Context, s fleet.Server) error {
	busy, err := m.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Kind: verb.Install.Kind, Active: true, Limit: 1})
	switch {
	case err != nil:
		return err
	case len(busy) > 0:
		return fleet.Errorf(fleet.Conflict, "server %s is being installed", s.Name).
			WithHint("wait for it, or cancel it first: %s", fleet.Command("operation cancel", busy[0].ID))
	}
	return nil
}

// CheckControlPlaneRemoval refuses to unassign a control plane of a running cluster. etcd still counts it as a member, so
// reusing the machine would endanger the quorum. A broken server counts too: it may have joined before it broke.
func (m *Manager) CheckControlPlaneRemoval(ctx context.Context, s fleet.Server, to fleet.Assignment, force bool) error {
	from := s.Assignment
	stays := to.ClusterID == from.ClusterID && to.Role == from.Role
	if force || stays || !from.Assigned() || from.Role != fleet.ControlPlane || !s.IsNode() && s.State != fleet.Broken {
		return nil
	}
	c, err := m.Store.Cluster(ctx, from.ClusterID)
	if err != nil || c.BootstrappedAt.IsZero() {
		return err
	}
	return fleet.Errorf(fleet.Refused, "server %s is a control plane of cluster %s: it remains an etcd member until it leaves", s.Name, c.Name).
		WithHint("wipe and detach it: %s. If the server is lost: %s. To only unassign it: %s", fleet.Command("server leave", s.Ref()), fleet.Command("server leave", s.Ref(), "--lost"), fleet.UnassignCommand(s.Ref(), "--force"))
}

// describeAssignment returns the audit text for an assignment change, including any cleanup left to the user.
func describeAssignment(before, s fleet.Server) string {
	switch {
	case s.Assignment.Draft:
		return "draft: " + s.Name + " is assigned as a " + string(s.Assignment.Role) + ", node name " + s.Hostname()
	case s.IsNode():
		return "node " + s.Hostname() + ": " + cmp.Or(changedNodeFields(before.Assignment, s.Assignment), "assignment") + " saved"
	case s.Assignment.Assigned():
		return s.Name + " is assigned as a " + string(s.Assignment.Role) + ", node name " + s.Hostname()
	case before.IsNode():
		return s.Name + " detached from its cluster. The machine keeps running, and Kubernetes still has its node. To remove it: kubectl drain and kubectl delete node " + before.Hostname()
	}
	return s.Name + " is unassigned"
}

// newServerChange applies c to the server's assignment and validates the result.
func newServerChange(records *store.Records, s fleet.Server, c client.AssignmentChange) (to patches.ServerChange, err error) {
	a, err := ApplyAssignmentChange(records, s, c)
	if err != nil {
		return to, err
	}
	to = patches.ServerChange{Before: s, After: s, Patch: c.Patch, Modernise: c.Modernise}
	to.After.Assignment = a
	if err := CheckNodeCanChange(s, to.After, records.Clusters[s.Assignment.ClusterID]); err != nil {
		return patches.ServerChange{}, err
	}
	if err := CheckAssignment(s, a, records.Clusters[a.ClusterID]); err != nil {
		return patches.ServerChange{}, err
	}
	return to, nil
}

func ApplyAssignmentChange(records *store.Records, s fleet.Server, c client.AssignmentChange) (fleet.Assignment, error) {
	a := s.Assignment
	field.Copy(&a, c)
	for _, text := range []*string{&a.Hostname, &a.PrivateIP, &a.InstallDisk, &a.EphemeralDisk} {
		*text = strings.TrimRight(*text, " \n")
	}

	if a.PrivateIP != s.Assignment.PrivateIP { // one spelling, so that an index finds it
		a.PrivateIP = cmp.Or(fleet.CanonicalAddress(a.PrivateIP), a.PrivateIP)
	}
	if strings.HasPrefix(a.InstallDisk, "0x") {
		a.InstallDisk = fleet.TalosWWID(a.InstallDisk) // as lsblk prints it
	}
	if c.InstallDisk != nil && !(s.IsNode() && a.InstallDisk == s.Assignment.InstallDisk) { // a form sends it unchanged
		a.InstallDisk = s.Facts.ResolveDiskID(a.InstallDisk)
	}

	if s.IsNode() {
		keepDiskNames(s, &a)
	}

	if err := ResolveAssignmentRefs(records, &a, c); err != nil {
		return a, err
	}
	if a.Role == "" {
		a.Role = fleet.GuessRole(s.Name)
	}

	if a.Hostname == "" && fleet.CheckName("host", s.Name) != nil {
		a.Hostname = fleet.NodeName(s.Name) // NodeNameWarning reports this
	}
	return a, nil
}

// ResolveAssignmentRefs looks up the cluster, config and schematic that c names and stores their IDs in a.
func ResolveAssignmentRefs(records *store.Records, a *fleet.Assignment, c client.AssignmentChange) error {
	if c.Cluster != nil {
		cluster, err := records.FindCluster(*c.Cluster)
		if err != nil {
			return err
		}
		a.ClusterID = cluster.ID
	}
	if c.Config != nil {
		config, err := records.FindConfig(*c.Config)
		if err != nil {
			return err
		}
		a.ConfigID = config.ID
	}
	if c.Schematic != nil {
		schematic, err := records.FindSchematic(*c.Schematic)
		if err != nil {
			return err
		}
		a.SchematicID = schematic.ID
	}
	return nil
}

func CheckAssignment(s fleet.Server, a fleet.Assignment, c fleet.Cluster) error {
	if !a.Assigned() {
		return fleet.Errorf(fleet.Invalid, "server %s: no cluster specified", s.Name).WithHint("pass --cluster NAME")
	}
	if a.Role != fleet.ControlPlane && a.Role != fleet.Worker {
		return fleet.Errorf(fleet.Invalid, "server %s: unknown role %q", s.Name, a.Role).WithHint("use %s or %s", fleet.ControlPlane, fleet.Worker)
	}
	s.Assignment = a
	if err := fleet.CheckName("host", s.Hostname()); err != nil {
		return fleet.Errorf(fleet.Invalid, "%w", err).WithHint("%s; try %s", fleet.AdviceOf(err), fleet.NodeName(s.Hostname()))
	}
	if err := CheckPrivateIP(s, a.PrivateIP, c); err != nil {
		return err
	}
	if err := a.DiskPolicy.Check(); err != nil {
		return err
	}
	if err := checkInstallDisk(s, a.InstallDisk); err != nil && !s.IsNode() { // a node keeps its disk
		return err
	}
	return checkEphemeralDisk(s, a)
}

func CheckPrivateIP(s fleet.Server, address string, c fleet.Cluster) error {
	if address == "" {
		return nil
	}
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return fleet.Errorf(fleet.Invalid, "server %s: private address %q: %w", s.Name, address, err).WithHint("omit the prefix length, as in 10.0.1.1")
	}
	if network, err := netip.ParsePrefix(c.PrivateNetwork); err == nil && !network.Contains(ip) {
		return fleet.Errorf(fleet.Invalid, "server %s: private address %s is not in the private network %s of cluster %s", s.Name, address, c.PrivateNetwork, c.Name).
			WithHint("choose an address in that network")
	}
	return nil
}

func checkEphemeralDisk(s fleet.Server, a fleet.Assignment) error {
	kind, id, ok := strings.Cut(a.EphemeralDisk, ":")
	switch {
	case a.EphemeralDisk == "":
		return nil
	case !ok || id == "" || kind != "wwid" && kind != "uuid":
		return fleet.Errorf(fleet.Invalid, "server %s: invalid EPHEMERAL disk %q", s.Name, a.EphemeralDisk).WithHint("use wwid:… for a disk or uuid:… for an md array")
	case kind == "wwid" && id == s.InstallDisk():
		return fleet.Errorf(fleet.Invalid, "server %s: EPHEMERAL disk %q is the install disk", s.Name, a.EphemeralDisk).
			WithHint("leave it empty to keep EPHEMERAL on the install disk")
	}
	return nil
}

// kernelDiskName matches the names that Linux gives to disks in order of discovery.
var kernelDiskName = regexp.MustCompile(`^(/dev/.*|(sd|hd|vd|xvd)[a-z]+[0-9]*|(nvme|md|dm-|mmcblk)[0-9].*)$`)

// checkInstallDisk refuses names that change between boots, and disks the server is known not to have.
func checkInstallDisk(s fleet.Server, id string) error {
	if id == "" {
		return nil
	}
	if kernelDiskName.MatchString(id) {
		return fleet.Errorf(fleet.Invalid, "server %s: disk %q is a name that changes between boots", s.Name, id).
			WithHint("use its WWID (eui.…, naa.…) or serial:…; `%s` lists them", fleet.Command("server show", s.Ref()))
	}
	if strings.HasPrefix(id, fleet.DiskRulePrefix) {
		return checkDiskRule(s, id)
	}
	if s.Facts.At.IsZero() {
		return nil
	}
	if _, ok := s.Facts.Disk(id); ok {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "server %s had no disk %s on %s", s.Name, id, s.Facts.At.UTC().Format(time.DateOnly)).
		WithHint("`%s` lists its disks; if you replaced one since: %s", fleet.Command("server show", s.Ref()), fleet.Command("server rescue", s.Ref()))
}

// checkDiskRule rejects an invalid rule, or a rule that does not select exactly one of the server's known disks.
func checkDiskRule(s fleet.Server, rule string) error {
	r, err := fleet.ParseDiskRule(rule)
	if err != nil || s.Facts.At.IsZero() {
		return err
	}
	if _, err = r.Choose(s.Name, s.Facts.Disks); err != nil {
		return fleet.Errorf(fleet.Invalid, "%w", err).WithHint("%s; if you replaced a disk since: %s", fleet.AdviceOf(err), fleet.Command("server rescue", s.Ref()))
	}
	return nil
}

// CheckNewAssignment runs the checks of Assign that need no rendering, for a server that is not stored.
func (m *Manager) CheckNewAssignment(ctx context.Context, records *store.Records, s fleet.Server) error {
	c := records.Clusters[s.Assignment.ClusterID]
	schematicID := cmp.Or(s.Assignment.SchematicID, c.SchematicID)
	if err := CheckAssignment(s, s.Assignment, c); err != nil || schematicID == "" {
		return err
	}
	return m.CheckSchematicBuildable(ctx, "server "+s.Name, records.Schematics[schematicID], c.NextTalos(), s.Architecture)
}
