package manage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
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
}

// PlanReplacement computes the settings of a server that replaces another. It writes nothing. It fails if the new server is in
// use, cannot run the old server's workload, or would have an invalid machine config.
func PlanReplacement(ctx context.Context, layers *patches.Layers, want ReplaceRequest) (h Replacement, err error) {
	oldServer, replacement, err := loadOldAndNew(ctx, layers.Store, want)
	if err != nil {
		return h, err
	}
	c, err := layers.Store.Cluster(ctx, oldServer.Assignment.ClusterID)
	if err != nil {
		return h, err
	}
	if err := checkReplacement(oldServer, replacement, c, want); err != nil {
		return h, err
	}
	members, err := layers.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return h, err
	}

	h.inheritAssignment(oldServer, replacement, c, members, want)
	to := replacement
	to.Assignment = h.Assignment
	if err := checkAssignment(to, h.Assignment, c); err != nil {
		return h, err
	}
	return h, layers.WithTrial(ctx, func(t *patches.Trial) error {
		h.inheritLayer(t.Records(), oldServer, replacement, want)
		_, err := t.CheckAssignment(ctx, patches.ServerChange{Before: replacement, After: to, Contents: &h.Contents})
		return err
	})
}

// AssignReplacement assigns a server as PlanReplacement decided. A node that already has this assignment is left unchanged.
func AssignReplacement(ctx context.Context, layers *patches.Layers, actor, id string, h Replacement) error {
	return layers.CheckAndWrite(ctx, func(t *patches.Trial) (*patches.PendingWrite, error) {
		s, err := layers.Store.Server(ctx, id)
		if err != nil {
			return nil, err
		}
		if s.IsNode() && s.Assignment != h.Assignment {
			return nil, fleet.Errorf(fleet.Refused, "server %s runs as a node of its cluster", s.Name).
				WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("see what it is: %s", fleet.Command("server show", s.Name))
		}
		done := &patches.PendingWrite{Action: "assign server " + s.Name, Write: func(*store.Edit) error { return nil }}
		if s.IsNode() { // it was assigned so, and runs since
			return done, nil
		}

		to := s
		to.Assignment = h.Assignment
		own, err := t.CheckAssignment(ctx, patches.ServerChange{Before: s, After: to, Contents: &h.Contents})
		if err != nil {
			return nil, err
		}
		was := t.Records().Layer(fleet.ScopeServer, s.ID)
		done.Write = func(e *store.Edit) error {
			if err := writeServerLayer(ctx, e, actor, was, own, false); err != nil {
				return err
			}
			after, err := e.Assign(ctx, s.ID, h.Assignment)
			if err != nil {
				return err
			}
			return e.Audit(ctx, actor, "server.assign", "server", s.ID, describeAssignment(s, after))
		}
		return done, nil
	})
}

func loadOldAndNew(ctx context.Context, records *store.Store, want ReplaceRequest) (oldServer, replacement fleet.Server, err error) {
	if oldServer, err = records.Server(ctx, want.Old); err != nil {
		return oldServer, replacement, err
	}
	replacement, err = records.Server(ctx, want.New)
	return oldServer, replacement, err
}

// checkReplacement rejects a new server that is in use or cannot take the old server's role.
func checkReplacement(oldServer, replacement fleet.Server, c fleet.Cluster, want ReplaceRequest) error {
	a, other := replacement.Assignment, fleet.Advicef("choose another server: %s", fleet.Command("server list", "", "--unassigned"))
	switch {
	case oldServer.ID == replacement.ID:
		return fleet.Errorf(fleet.Invalid, "server %s cannot take its own place", replacement.Name).WithHint("%s", other)
	case replacement.IsNode():
		return fleet.Errorf(fleet.Refused, "server %s runs as a node of a cluster", replacement.Name).WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("%s", other)
	case replacement.IsUnadopted() && !replacement.WasNode():
		return fleet.Errorf(fleet.Refused, "server %s runs Talos already, as a node that was not installed here", replacement.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("take it over: %s. Or %s", fleet.Command("server adopt", replacement.Name), other)
	case !replacement.MissingAt.IsZero():
		return fleet.Errorf(fleet.Refused, "the account of server %s no longer lists it", replacement.Name).WithCause(fleet.Cause{Code: fleet.CodeGone}).WithHint("%s", other)
	case a.Assigned() && a.ClusterID != c.ID:
		return fleet.Errorf(fleet.Refused, "server %s belongs to another cluster", replacement.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("take it out of that first: %s. Or %s", fleet.UnassignCommand(replacement.Name), other)
	case a.Assigned() && a.Role != oldServer.Assignment.Role:
		return fleet.Errorf(fleet.Refused, "server %s is assigned as a %s, and %s is a %s", replacement.Name, a.Role, oldServer.Name, oldServer.Assignment.Role).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("assign it anew: %s", fleet.Command("server assign", replacement.Name, "--role", string(oldServer.Assignment.Role)))
	case replacement.Architecture != oldServer.Architecture:
		return fleet.Errorf(fleet.Refused, "server %s has %s processors, and %s has %s: pods may not run there", replacement.Name, replacement.Architecture, oldServer.Name, oldServer.Architecture).
			WithHint("%s. If they run on both, add it to the cluster as one more node: %s", other, fleet.Command("server assign", replacement.Name, "--cluster", c.Name, "--role", string(oldServer.Assignment.Role)))
	case c.VSwitchID != "" && replacement.Provider == fleet.HetznerRobot && replacement.VSwitchID != c.VSwitchID && oldServer.VSwitchID == c.VSwitchID:
		return fleet.Errorf(fleet.Refused, "server %s is not in the vSwitch of cluster %s", replacement.Name, c.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNetwork}).WithHint("move it there first: %s", fleet.Command("server vswitch", replacement.Name, c.VSwitchID))
	case want.KeepAddress && oldServer.Assignment.PrivateIP == "":
		return fleet.Errorf(fleet.Invalid, "server %s has no private address that could be kept", oldServer.Name).WithHint("leave that out")
	}
	return nil
}

func (r *Replacement) inheritAssignment(oldServer, replacement fleet.Server, c fleet.Cluster, members []fleet.Server, want ReplaceRequest) {
	old, a := oldServer.Assignment, replacement.Assignment
	free := ProposeAssignments(c, members, []fleet.Server{replacement})[0]
	a.ClusterID, a.Role, a.Draft = old.ClusterID, old.Role, false
	a.ConfigID, a.SchematicID = cmp.Or(a.ConfigID, old.ConfigID), cmp.Or(a.SchematicID, old.SchematicID)

	a.Hostname = free.Hostname
	if want.KeepName {
		a.Hostname = oldServer.Hostname()
	}
	if a.Hostname == replacement.Name {
		a.Hostname = ""
	}
	switch {
	case want.KeepAddress:
		a.PrivateIP = old.PrivateIP
	case a.PrivateIP == "" && old.PrivateIP != "":
		a.PrivateIP = free.PrivateIP
	}

	if a.InstallDisk == "" && strings.HasPrefix(old.InstallDisk, fleet.DiskRulePrefix) && checkInstallDisk(replacement, old.InstallDisk) == nil {
		a.InstallDisk = old.InstallDisk
	}
	if a.EphemeralDisk == "" && old.EphemeralDisk != "" {
		r.warnf("%s keeps the data of its pods on a disk of its own. %s keeps it on the disk of Talos, unless you choose another one first: %s",
			oldServer.Name, replacement.Name, fleet.Command("server assign", replacement.Name, "--cluster", c.Name, "--role", string(old.Role), "--ephemeral-disk", "wwid:ID"))
	}
	r.Assignment = a
}

func (r *Replacement) warnf(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// inheritLayer copies the old server's patches and variables, except any that mention its machine. If both servers have one of
// the same name, the new server's wins.
func (r *Replacement) inheritLayer(records *store.Records, oldServer, replacement fleet.Server, want ReplaceRequest) {
	old := records.Layer(fleet.ScopeServer, oldServer.ID).Contents
	r.Contents = records.Layer(fleet.ScopeServer, replacement.ID).Clone()
	only := machineIdentifiers(oldServer, want)
	stays := func(what, text string) bool {
		i := slices.IndexFunc(only, func(mark string) bool { return containsWord(text, mark) })
		if i < 0 {
			return false
		}
		r.warnf("%s of %s names %s, which is true of %s alone: write one for %s if it needs that", what, oldServer.Name, only[i], oldServer.Name, replacement.Name)
		return true
	}

	for _, p := range old.Patches {
		if r.Contents.PatchIndex(p.Name) < 0 && !stays("patch "+p.Name, p.Text) {
			r.Contents.Patches = append(r.Contents.Patches, p)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old.Variables)) {
		if _, has := r.Contents.Variables[name]; has || stays("variable "+name, old.Variables[name]) {
			continue
		}
		if r.Contents.Variables == nil {
			r.Contents.Variables = map[string]string{}
		}
		r.Contents.Variables[name] = old.Variables[name]
	}
}

// machineIdentifiers returns the values unique to s that a patch might mention.
func machineIdentifiers(s fleet.Server, want ReplaceRequest) []string {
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
	if !want.KeepName {
		all = append(all, s.Hostname())
	}
	if !want.KeepAddress {
		all = append(all, s.Assignment.PrivateIP)
	}
	return slices.DeleteFunc(all, func(mark string) bool { return len(mark) < 4 || strings.HasPrefix(mark, fleet.DiskRulePrefix) })
}

// containsWord reports whether text contains word as a whole word, ignoring case.
func containsWord(text, word string) bool {
	text, word = strings.ToLower(text), strings.ToLower(word)
	part := func(r byte) bool { return r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '-' }
	for at := 0; ; {
		i := strings.Index(text[at:], word)
		if i < 0 {
			return false
		}
		begin, end := at+i, at+i+len(word)
		if (begin == 0 || !part(text[begin-1])) && (end == len(text) || !part(text[end])) {
			return true
		}
		at = begin + 1
	}
}
