package servers

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/field"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// serverEdit is the panel of one server in the table: what can be changed without leaving it.
type serverEdit struct {
	Row       records.ServerRow
	Hostname  string // as assigned, "" if it is the server's name
	ConfigID  string
	VSwitchID string
	Node      bool // it runs as a node: its assignment stays
	Busy      string
	Clusters  []page.Option
	Configs   []page.Option
	VSwitches []page.Option // of its account; none: it cannot be in one
}

// serverEdit reads the panel that the address opens, if its server is on the page.
func (s *Site) serverEdit(ctx context.Context, f records.ServerFilter, all []fleet.Server) (*serverEdit, error) {
	i := slices.IndexFunc(all, func(v fleet.Server) bool { return v.ID == f.Edit })
	if i < 0 {
		return nil, nil
	}
	v := all[i]
	e := &serverEdit{Hostname: v.Assignment.Hostname, ConfigID: v.Assignment.ConfigID, VSwitchID: v.VSwitchID, Node: v.IsNode()}
	standing, err := s.LoadStanding(ctx)
	if err != nil {
		return nil, err
	}

	e.Row = records.ServerRows(all[i:i+1], page.Names{}, standing)[0]
	if standing.IsBusy(v.ID) {
		e.Busy = page.KindTitle(standing.LatestOperation(v.ID).Kind)
	}
	if e.Clusters, err = s.ClusterOptions(ctx); err != nil {
		return nil, err
	}

	if !v.Assignment.Assigned() {
		e.Clusters = append([]page.Option{{Value: "", Name: "None"}}, e.Clusters...)
	}
	if e.Configs, err = s.ConfigOptions(ctx, page.Option{Value: "", Name: "From the cluster"}); err != nil {
		return nil, err
	}
	e.VSwitches, err = s.vswitchesFor(ctx, v)
	return e, err
}

// vswitchesFor are the vSwitches that a server can be moved into, and none; nothing for one that cannot be in any.
func (s *Site) vswitchesFor(ctx context.Context, v fleet.Server) ([]page.Option, error) {
	if v.Provider != fleet.HetznerRobot {
		return nil, nil
	}
	all, err := s.Store.VSwitches(ctx, v.AccountID)
	out := []page.Option{{Value: "", Name: "None"}}
	for _, lan := range all {
		if lan.MissingAt.IsZero() {
			out = append(out, page.Option{Value: lan.ID, Name: lan.Name})
		}
	}
	return out, err
}

// backToRow is the table as it was, without the panel, at the server's row.
func backToRow(r *http.Request, id string) string {
	return records.ParseServerFilter(r.URL.Query()).EditURL("") + "#server-" + id
}

// RenameRow names a server at its provider.
func (s *Site) RenameRow(w http.ResponseWriter, r *http.Request) error {
	v, err := s.Manager.RenameServer(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), strings.TrimSpace(r.PostFormValue("name")))
	if err != nil {
		return s.RejectForm(w, r, s.List, err)
	}
	return s.RedirectDone(w, r, backToRow(r, v.ID), "It is named "+v.Name+" at its provider now")
}

// AssignRow changes the assignment of a server, as far as the panel has it.
func (s *Site) AssignRow(w http.ResponseWriter, r *http.Request) error {
	change, err := field.ReadForm[client.AssignmentChange](r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, s.List, err)
	}
	v, err := s.Manager.Assign(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), change)
	if err != nil {
		return s.RejectForm(w, r, s.List, err)
	}
	if !v.Assignment.Assigned() {
		return s.RedirectDone(w, r, backToRow(r, v.ID), v.Name+" belongs to no cluster")
	}
	return s.RedirectDone(w, r, backToRow(r, v.ID), v.Name+" is assigned as a "+strings.ToLower(page.RoleTitle(v.Assignment.Role))+", node name "+v.Hostname())
}

// MoveRow moves a server into a vSwitch, or out of all.
func (s *Site) MoveRow(w http.ResponseWriter, r *http.Request) error {
	op, err := s.Operations.SetVSwitch(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), r.PostFormValue("vswitch"))
	if err != nil {
		return s.RejectForm(w, r, s.List, err)
	}
	return s.RedirectStarted(w, r, backToRow(r, op.ServerID), "Robot is asked to change its vSwitch")
}
