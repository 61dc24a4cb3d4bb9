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

// A server takes the place of another one in its cluster. What is settled for it already in that cluster, it keeps: who wants something to be
// otherwise assigns it first. The rest comes from the old one, but for what is true of the old machine alone: its disks, its network cards
// and its addresses.

// Inheritance says which server takes the place of which, and what it takes over that only one of them can have.
type Inheritance struct {
	Old, New string // names or ids
	Name     bool   // the name of the node
	Address  bool   // the private address
}

// Heir is a server as it is to be in the place of another one.
type Heir struct {
	Assignment fleet.Assignment `json:"Assignment"`
	Own        fleet.Contents   `json:"Own"`  // its own patches and variables
	Left       []string         `json:"Left"` // what it does not take over, in sentences
}

// Inherit decides what a server is to be in the place of another one. Nothing is written. It is refused where the server is in use, cannot run
// what the other one ran, or would have no valid machine config.
func Inherit(ctx context.Context, layers *patches.Layers, want Inheritance) (h Heir, err error) {
	was, is, err := pair(ctx, layers.Store, want)
	if err != nil {
		return h, err
	}
	c, err := layers.Store.Cluster(ctx, was.Assignment.ClusterID)
	if err != nil {
		return h, err
	}
	if err := mayInherit(was, is, c, want); err != nil {
		return h, err
	}
	members, err := layers.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return h, err
	}

	h.inherit(was, is, c, members, want)
	to := is
	to.Assignment = h.Assignment
	if err := checkAssignment(to, h.Assignment, c); err != nil {
		return h, err
	}
	return h, layers.Try(ctx, func(t *patches.Trial) error {
		h.inheritLayer(t.Records(), was, is, want)
		_, err := t.Assign(ctx, patches.ServerChange{Was: is, Is: to, Own: &h.Own})
		return err
	})
}

// Succeed assigns a server as Inherit has decided. One that is assigned so already stays as it is.
func Succeed(ctx context.Context, layers *patches.Layers, actor, id string, h Heir) error {
	return layers.Write(ctx, func(t *patches.Trial) (*patches.Checked, error) {
		s, err := layers.Store.Server(ctx, id)
		if err != nil {
			return nil, err
		}
		if s.IsNode() && s.Assignment != h.Assignment {
			return nil, fleet.Errorf(fleet.Refused, "server %s runs as a node of its cluster", s.Name).
				WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("see what it is: %s", fleet.Command("server show", s.Name))
		}
		done := &patches.Checked{Doing: "assign server " + s.Name, Write: func(*store.Edit) error { return nil }}
		if s.IsNode() { // it was assigned so, and runs since
			return done, nil
		}

		to := s
		to.Assignment = h.Assignment
		own, err := t.Assign(ctx, patches.ServerChange{Was: s, Is: to, Own: &h.Own})
		if err != nil {
			return nil, err
		}
		was := t.Records().Layer(fleet.ScopeServer, s.ID)
		done.Write = func(e *store.Edit) error {
			if err := writeOwn(ctx, e, actor, was, own, false); err != nil {
				return err
			}
			after, err := e.Assign(ctx, s.ID, h.Assignment)
			if err != nil {
				return err
			}
			return e.Audit(ctx, actor, "server.assign", "server", s.ID, describe(s, after))
		}
		return done, nil
	})
}

func pair(ctx context.Context, records *store.Store, want Inheritance) (was, is fleet.Server, err error) {
	if was, err = records.Server(ctx, want.Old); err != nil {
		return was, is, err
	}
	is, err = records.Server(ctx, want.New)
	return was, is, err
}

// mayInherit refuses a server that is in use, or that cannot be what the other one was.
func mayInherit(was, is fleet.Server, c fleet.Cluster, want Inheritance) error {
	a, other := is.Assignment, fleet.Advicef("choose another server: %s", fleet.Command("server list", "", "--unassigned"))
	switch {
	case was.ID == is.ID:
		return fleet.Errorf(fleet.Invalid, "server %s cannot take its own place", is.Name).WithHint("%s", other)
	case is.IsNode():
		return fleet.Errorf(fleet.Refused, "server %s runs as a node of a cluster", is.Name).WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("%s", other)
	case is.IsUnadopted() && !is.WasNode():
		return fleet.Errorf(fleet.Refused, "server %s runs Talos already, as a node that was not installed here", is.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("take it over: %s. Or %s", fleet.Command("server adopt", is.Name), other)
	case !is.MissingAt.IsZero():
		return fleet.Errorf(fleet.Refused, "the account of server %s no longer lists it", is.Name).WithCause(fleet.Cause{Code: fleet.CodeGone}).WithHint("%s", other)
	case a.Assigned() && a.ClusterID != c.ID:
		return fleet.Errorf(fleet.Refused, "server %s belongs to another cluster", is.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("take it out of that first: %s. Or %s", fleet.UnassignCommand(is.Name), other)
	case a.Assigned() && a.Role != was.Assignment.Role:
		return fleet.Errorf(fleet.Refused, "server %s is assigned as a %s, and %s is a %s", is.Name, a.Role, was.Name, was.Assignment.Role).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("assign it anew: %s", fleet.Command("server assign", is.Name, "--role", string(was.Assignment.Role)))
	case is.Architecture != was.Architecture:
		return fleet.Errorf(fleet.Refused, "server %s has %s processors, and %s has %s: pods may not run there", is.Name, is.Architecture, was.Name, was.Architecture).
			WithHint("%s. If they run on both, add it to the cluster as one more node: %s", other, fleet.Command("server assign", is.Name, "--cluster", c.Name, "--role", string(was.Assignment.Role)))
	case c.VSwitchID != "" && is.Provider == fleet.HetznerRobot && is.VSwitchID != c.VSwitchID && was.VSwitchID == c.VSwitchID:
		return fleet.Errorf(fleet.Refused, "server %s is not in the vSwitch of cluster %s", is.Name, c.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNetwork}).WithHint("move it there first: %s", fleet.Command("server vswitch", is.Name, c.VSwitchID))
	case want.Address && was.Assignment.PrivateIP == "":
		return fleet.Errorf(fleet.Invalid, "server %s has no private address that could be kept", was.Name).WithHint("leave that out")
	}
	return nil
}

// inherit decides the assignment.
func (h *Heir) inherit(was, is fleet.Server, c fleet.Cluster, members []fleet.Server, want Inheritance) {
	old, a := was.Assignment, is.Assignment
	free := Propose(c, members, []fleet.Server{is})[0]
	a.ClusterID, a.Role, a.Draft = old.ClusterID, old.Role, false
	a.ConfigID, a.SchematicID = cmp.Or(a.ConfigID, old.ConfigID), cmp.Or(a.SchematicID, old.SchematicID)

	a.Hostname = free.Hostname
	if want.Name {
		a.Hostname = was.Hostname()
	}
	if a.Hostname == is.Name {
		a.Hostname = ""
	}
	switch {
	case want.Address:
		a.PrivateIP = old.PrivateIP
	case a.PrivateIP == "" && old.PrivateIP != "":
		a.PrivateIP = free.PrivateIP
	}

	if a.InstallDisk == "" && strings.HasPrefix(old.InstallDisk, fleet.DiskRulePrefix) && checkInstallDisk(is, old.InstallDisk) == nil {
		a.InstallDisk = old.InstallDisk
	}
	if a.EphemeralDisk == "" && old.EphemeralDisk != "" {
		h.leave("%s keeps the data of its pods on a disk of its own. %s keeps it on the disk of Talos, unless you choose another one first: %s",
			was.Name, is.Name, fleet.Command("server assign", is.Name, "--cluster", c.Name, "--role", string(old.Role), "--ephemeral-disk", "wwid:ID"))
	}
	h.Assignment = a
}

func (h *Heir) leave(format string, args ...any) {
	h.Left = append(h.Left, fmt.Sprintf(format, args...))
}

// inheritLayer takes over the patches and variables of the old server that do not name its machine. Of two with the same name, the one that the
// new server has stays.
func (h *Heir) inheritLayer(now *store.Records, was, is fleet.Server, want Inheritance) {
	old := now.Layer(fleet.ScopeServer, was.ID).Contents
	h.Own = now.Layer(fleet.ScopeServer, is.ID).Clone()
	only := marksOf(was, want)
	stays := func(what, text string) bool {
		i := slices.IndexFunc(only, func(mark string) bool { return names(text, mark) })
		if i < 0 {
			return false
		}
		h.leave("%s of %s names %s, which is true of %s alone: write one for %s if it needs that", what, was.Name, only[i], was.Name, is.Name)
		return true
	}

	for _, p := range old.Patches {
		if h.Own.PatchIndex(p.Name) < 0 && !stays("patch "+p.Name, p.Text) {
			h.Own.Patches = append(h.Own.Patches, p)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old.Variables)) {
		if _, has := h.Own.Variables[name]; has || stays("variable "+name, old.Variables[name]) {
			continue
		}
		if h.Own.Variables == nil {
			h.Own.Variables = map[string]string{}
		}
		h.Own.Variables[name] = old.Variables[name]
	}
}

// marksOf are what a patch may name that only one server has.
func marksOf(s fleet.Server, want Inheritance) []string {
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
	if !want.Name {
		all = append(all, s.Hostname())
	}
	if !want.Address {
		all = append(all, s.Assignment.PrivateIP)
	}
	return slices.DeleteFunc(all, func(mark string) bool { return len(mark) < 4 || strings.HasPrefix(mark, fleet.DiskRulePrefix) })
}

// names says whether a text has a word in it, and not only as a part of a longer one.
func names(text, word string) bool {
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
