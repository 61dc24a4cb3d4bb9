package manage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/manage/privatenet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// When a server replaces another, it keeps anything already assigned to it in that cluster, so users override a value by
// assigning it first. The rest is copied from the old server, except what is specific to the old machine: its disks, network
// cards and addresses.

// ReplaceRequest names the old and the new server, and the unique values that the new one takes over.
type ReplaceRequest struct {
	Old, New    string // names or IDs
	KeepName    bool   // the node name
	KeepAddress bool   // the private address
}

// Replacement holds the planned settings of a server that replaces another.
type Replacement struct {
	Assignment fleet.Assignment `json:"Assignment"`
	Contents   fleet.Contents   `json:"Own"`  // patches and variables of the server's layer
	Warnings   []string         `json:"Left"` // one sentence for each thing that is not copied
	// Extensions are the old server's own extensions, unless the new one has its own of the same name.
	Extensions []fleet.Extension `json:"Extensions,omitempty"`
	// OldServerID is empty in plans of earlier releases.
	OldServerID string `json:"OldServerID,omitempty"`
}

// PlanReplacement computes the settings of a server that replaces another. It writes nothing. It fails if the new server is in
// use, cannot run the old server's workload, or would have an invalid machine config.
func PlanReplacement(ctx context.Context, layers *patches.Layers, req ReplaceRequest) (plan Replacement, err error) {
	oldServer, replacement, err := loadOldAndNew(ctx, layers.Store, req)
	if err != nil {
		return plan, err
	}
	c, err := layers.Store.Cluster(ctx, oldServer.Assignment.ClusterID)
	if err != nil {
		return plan, err
	}
	if err := checkReplacement(oldServer, replacement, c, req); err != nil {
		return plan, err
	}
	members, err := layers.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return plan, err
	}

	plan.inheritAssignment(oldServer, replacement, c, members, req)
	if err := plan.inheritExtensions(ctx, layers.Store, oldServer, replacement); err != nil {
		return plan, err
	}
	to := replacement
	to.Assignment = plan.Assignment
	if err := CheckAssignment(to, plan.Assignment, c); err != nil {
		return plan, err
	}
	err = layers.WithTrial(ctx, func(t *patches.Trial) error {
		plan.inheritLayer(t.Records(), oldServer, replacement, req)
		_, err := t.CheckAssignment(ctx, patches.ServerChange{Before: replacement, After: to, Contents: &plan.Contents})
		return err
	})
	return plan, err
}

// AssignReplacement assigns a server as PlanReplacement decided. A node that already has this assignment is left unchanged.
func AssignReplacement(ctx context.Context, layers *patches.Layers, actor, serverID string, plan Replacement) error {
	return layers.CheckAndWrite(ctx, func(t *patches.Trial) (*patches.PendingWrite, error) {
		s, err := layers.Store.Server(ctx, serverID)
		if err != nil {
			return nil, err
		}
		if s.IsNode() && s.Assignment != plan.Assignment {
			return nil, fleet.Errorf(fleet.Refused, "server %s is a running node of its cluster", s.Name).
				WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("inspect it: %s", fleet.Command("server show", s.Ref()))
		}
		pending := &patches.PendingWrite{Action: "assign server " + s.Name, Write: func(*store.Edit) error { return nil }}
		if s.IsNode() { // already assigned and installed
			return pending, nil
		}

		to := s
		to.Assignment = plan.Assignment
		contents, err := t.CheckAssignment(ctx, patches.ServerChange{Before: s, After: to, Contents: &plan.Contents})
		if err != nil {
			return nil, err
		}
		previous := t.Records().Layer(fleet.ScopeServer, s.ID)
		pending.Write = func(e *store.Edit) error {
			if err := writeServerLayer(ctx, e, actor, previous, contents, false); err != nil {
				return err
			}
			if err := e.CopySecretParts(ctx, plan.OldServerID, s.ID); err != nil {
				return err
			}
			after, err := e.Assign(ctx, s.ID, plan.Assignment)
			if err != nil {
				return err
			}
			for _, extension := range plan.Extensions {
				if err := e.SetExtension(ctx, fleet.ScopeServer, s.ID, extension.Digest); err != nil {
					return err
				}
			}
			return e.Audit(ctx, actor, "server.assign", "server", s.ID, describeAssignment(s, after))
		}
		return pending, nil
	})
}

func loadOldAndNew(ctx context.Context, db *store.Store, req ReplaceRequest) (oldServer, replacement fleet.Server, err error) {
	if oldServer, err = db.Server(ctx, req.Old); err != nil {
		return oldServer, replacement, err
	}
	replacement, err = db.Server(ctx, req.New)
	return oldServer, replacement, err
}

// checkReplacement rejects a new server that is in use or cannot take the old server's role.
func checkReplacement(oldServer, replacement fleet.Server, c fleet.Cluster, req ReplaceRequest) error {
	a, chooseAnother := replacement.Assignment, fleet.Advicef("choose another server: %s", fleet.Command("server list", "", "--unassigned"))
	switch {
	case oldServer.ID == replacement.ID:
		return fleet.Errorf(fleet.Invalid, "server %s cannot replace itself", replacement.Name).WithHint("%s", chooseAnother)
	case replacement.IsNode():
		return fleet.Errorf(fleet.Refused, "server %s is a running node of a cluster", replacement.Name).WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("%s", chooseAnother)
	case replacement.IsUnadopted() && !replacement.WasNode():
		return fleet.Errorf(fleet.Refused, "server %s already runs Talos, as a node that this manager did not install", replacement.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("adopt it: %s. Or %s", fleet.Command("server adopt", replacement.Ref()), chooseAnother)
	case !replacement.MissingAt.IsZero():
		return fleet.Errorf(fleet.Refused, "the account of server %s no longer lists it", replacement.Name).WithCause(fleet.Cause{Code: fleet.CodeGone}).WithHint("%s", chooseAnother)
	case a.Assigned() && a.ClusterID != c.ID:
		return fleet.Errorf(fleet.Refused, "server %s belongs to another cluster", replacement.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("detach it first: %s. Or %s", fleet.UnassignCommand(replacement.Ref()), chooseAnother)
	case a.Assigned() && a.Role != oldServer.Assignment.Role:
		return fleet.Errorf(fleet.Refused, "server %s is assigned as a %s, but %s is a %s", replacement.Name, a.Role, oldServer.Name, oldServer.Assignment.Role).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("reassign it: %s", fleet.Command("server assign", replacement.Ref(), "--role", string(oldServer.Assignment.Role)))
	case replacement.Architecture != oldServer.Architecture:
		return fleet.Errorf(fleet.Refused, "server %s has %s CPUs, but %s has %s: pods may not run there", replacement.Name, replacement.Architecture, oldServer.Name, oldServer.Architecture).
			WithHint("%s. If they run on both, add it to the cluster as an additional node: %s", chooseAnother, fleet.Command("server assign", replacement.Ref(), "--cluster", c.Name, "--role", string(oldServer.Assignment.Role)))
	case c.VSwitchID != "" && replacement.Provider == fleet.HetznerRobot && replacement.VSwitchID != c.VSwitchID && oldServer.VSwitchID == c.VSwitchID:
		return fleet.Errorf(fleet.Refused, "server %s is not in the vSwitch of cluster %s", replacement.Name, c.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNetwork}).WithHint("move it there first: %s", fleet.Command("server vswitch", replacement.Ref(), c.VSwitchID))
	case req.KeepAddress && oldServer.Assignment.PrivateIP == "":
		return fleet.Errorf(fleet.Invalid, "server %s has no private address to keep", oldServer.Name).WithHint("omit that option")
	case req.KeepAddress && c.CloudNetwork != "" && replacement.Provider == fleet.HetznerCloud:
		return fleet.Errorf(fleet.Invalid, "server %s cannot keep a private address: Hetzner assigns it", replacement.Name).
			WithHint("omit that option")
	}
	return nil
}

func (r *Replacement) inheritAssignment(oldServer, replacement fleet.Server, c fleet.Cluster, members []fleet.Server, req ReplaceRequest) {
	old, a := oldServer.Assignment, replacement.Assignment
	proposal := ProposeAssignments(c, members, []fleet.Server{replacement})[0]
	a.ClusterID, a.Role, a.Draft = old.ClusterID, old.Role, false
	a.ConfigID, a.SchematicID = cmp.Or(a.ConfigID, old.ConfigID), cmp.Or(a.SchematicID, old.SchematicID)

	a.Hostname = proposal.Hostname
	if req.KeepName {
		a.Hostname = oldServer.Hostname()
	}
	if a.Hostname == replacement.Name {
		a.Hostname = ""
	}
	switch {
	case req.KeepAddress:
		a.PrivateIP = old.PrivateIP
	case a.PrivateIP == "" && old.PrivateIP != "":
		a.PrivateIP = proposal.PrivateIP
	}

	if a.InstallDisk == "" && strings.HasPrefix(old.InstallDisk, fleet.DiskRulePrefix) && checkInstallDisk(replacement, old.InstallDisk) == nil {
		a.InstallDisk = old.InstallDisk
	}
	if a.EphemeralDisk == "" && old.EphemeralDisk != "" {
		r.warnf("%s stores pod data on a separate disk. %s will use the system disk, unless you select another first: %s",
			oldServer.Name, replacement.Name, fleet.Command("server assign", replacement.Ref(), "--cluster", c.Name, "--role", string(old.Role), "--ephemeral-disk", "wwid:ID"))
	}
	r.Assignment = a
}

func (r *Replacement) inheritExtensions(ctx context.Context, db *store.Store, oldServer, replacement fleet.Server) error {
	uses, err := db.ExtensionUses(ctx)
	for _, old := range uses {
		overridden := slices.ContainsFunc(uses, func(u fleet.ExtensionUse) bool {
			return u.OwnerID == replacement.ID && u.Extension.Name == old.Extension.Name
		})
		if old.OwnerID == oldServer.ID && !overridden {
			r.Extensions = append(r.Extensions, old.Extension)
		}
	}
	return err
}

func (r *Replacement) warnf(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// inheritLayer copies the old server's patches and variables, except any that mention its machine. If both servers have one of
// the same name, the new server's wins.
func (r *Replacement) inheritLayer(records *store.Records, oldServer, replacement fleet.Server, req ReplaceRequest) {
	old := records.Layer(fleet.ScopeServer, oldServer.ID).Contents
	r.OldServerID, r.Contents = oldServer.ID, records.Layer(fleet.ScopeServer, replacement.ID).Clone()
	identifiers := machineIdentifiers(oldServer, req)
	isMachineSpecific := func(what, text string) bool {
		i := slices.IndexFunc(identifiers, func(identifier string) bool { return containsWord(text, identifier) })
		if i < 0 {
			return false
		}
		r.warnf("%s of %s refers to %s, which is specific to %s: create one for %s if needed", what, oldServer.Name, identifiers[i], oldServer.Name, replacement.Name)
		return true
	}

	for _, p := range old.Patches {
		if privatenet.IsGenerated(records.Clusters[oldServer.Assignment.ClusterID], p) {
			continue
		}
		if r.Contents.PatchIndex(p.Name) < 0 && !isMachineSpecific("patch "+p.Name, p.Text) {
			r.Contents.Patches = append(r.Contents.Patches, p)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old.Variables)) {
		if _, has := r.Contents.Variables[name]; has || isMachineSpecific("variable "+name, old.Variables[name]) {
			continue
		}
		if r.Contents.Variables == nil {
			r.Contents.Variables = map[string]string{}
		}
		r.Contents.Variables[name] = old.Variables[name]
	}
}

// machineIdentifiers returns the values unique to s that a patch might mention.
func machineIdentifiers(s fleet.Server, req ReplaceRequest) []string {
	all := []string{s.Facts.UUID, s.Facts.Serial, s.Facts.Board.Serial, s.IPv4, s.IPv6}
	if net, _, ok := strings.Cut(s.IPv6Net, "/"); ok {
		all = append(all, strings.TrimSuffix(net, "::"))
	}
	for _, n := range s.Facts.NICs {
		all = append(all, n.MAC)
	}
	for _, d := range s.Facts.Disks {
		all = append(all, d.WWID, d.Serial)
	}
	all = append(all, strings.TrimPrefix(s.Assignment.InstallDisk, "serial:"))
	if !req.KeepName {
		all = append(all, s.Hostname())
	}
	if !req.KeepAddress {
		all = append(all, s.Assignment.PrivateIP)
	}
	return slices.DeleteFunc(all, func(identifier string) bool {
		return len(identifier) < 4 || strings.HasPrefix(identifier, fleet.DiskRulePrefix)
	})
}

// containsWord reports whether text contains word as a whole word, ignoring case.
func containsWord(text, word string) bool {
	text, word = strings.ToLower(text), strings.ToLower(word)
	isWordChar := func(r byte) bool { return r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '-' }
	for offset := 0; ; {
		i := strings.Index(text[offset:], word)
		if i < 0 {
			return false
		}
		begin, end := offset+i, offset+i+len(word)
		if (begin == 0 || !isWordChar(text[begin-1])) && (end == len(text) || !isWordChar(text[end])) {
			return true
		}
		offset = begin + 1
	}
}
