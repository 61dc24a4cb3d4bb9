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

// editPanelData is the view model of the panel that edits a server inside the table.
type editPanelData struct {
	Row              records.ServerRow
	Hostname         string // "" if it defaults to the server's name
	ConfigID         string
	VSwitchID        string
	IsNode           bool // a node's assignment cannot be changed
	RunningOperation string
	Clusters         []page.Option
	Configs          []page.Option
	VSwitches        []page.Option // empty if the server cannot join a vSwitch
}

// loadEditPanel loads the panel that the URL opens. It returns nil if that server is not on the page.
func (s *Site) loadEditPanel(ctx context.Context, f records.ServerFilter, all []fleet.Server) (*editPanelData, error) {
	i := slices.IndexFunc(all, func(v fleet.Server) bool { return v.ID == f.Edit })
	if i < 0 {
		return nil, nil
	}
	v := all[i]
	e := &editPanelData{Hostname: v.Assignment.Hostname, ConfigID: v.Assignment.ConfigID, VSwitchID: v.VSwitchID, IsNode: v.IsNode()}
	standing, err := s.LoadStanding(ctx)
	if err != nil {
		return nil, err
	}

	e.Row = records.ServerRows(all[i:i+1], page.Names{}, standing)[0]
	if standing.IsBusy(v.ID) {
		e.RunningOperation = page.KindTitle(standing.LatestOperation(v.ID).Kind)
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
	e.VSwitches, err = s.vswitchOptions(ctx, v)
	return e, err
}

// vswitchOptions returns "None" and the vSwitches that a server can join, or nil if it is not a Robot server.
func (s *Site) vswitchOptions(ctx context.Context, v fleet.Server) ([]page.Option, error) {
	if v.Provider != fleet.HetznerRobot {
		return nil, nil
	}
	all, err := s.Store.VSwitches(ctx, v.AccountID)
	out := []page.Option{{Value: "", Name: "None"}}
	for _, vswitch := range all {
		if vswitch.MissingAt.IsZero() {
			out = append(out, page.Option{Value: vswitch.ID, Name: vswitch.Name})
		}
	}
	return out, err
}

// rowURL returns the URL of the server's row in the filtered table, with the panel closed.
func rowURL(r *http.Request, id string) string {
	return records.ParseServerFilter(r.URL.Query()).EditURL("") + "#server-" + id
}

// RenameRow renames a server from the table's edit panel.
func (s *Site) RenameRow(w http.ResponseWriter, r *http.Request) error {
	v, err := s.Manager.RenameServer(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), strings.TrimSpace(r.PostFormValue("name")))
	if err != nil {
		return s.RejectForm(w, r, s.LoadServersPage, err)
	}
	return s.RedirectDone(w, r, rowURL(r, v.ID), "It is named "+v.Name+" at its provider now")
}

// AssignRow changes the assignment fields that the edit panel shows.
func (s *Site) AssignRow(w http.ResponseWriter, r *http.Request) error {
	change, err := field.ReadForm[client.AssignmentChange](r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, s.LoadServersPage, err)
	}
	v, err := s.Manager.Assign(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), change)
	if err != nil {
		return s.RejectForm(w, r, s.LoadServersPage, err)
	}
	if !v.Assignment.Assigned() {
		return s.RedirectDone(w, r, rowURL(r, v.ID), v.Name+" belongs to no cluster")
	}
	return s.RedirectDone(w, r, rowURL(r, v.ID), v.Name+" is assigned as a "+strings.ToLower(page.RoleTitle(v.Assignment.Role))+", node name "+v.Hostname())
}

// SetRowVSwitch moves a server into a vSwitch, or out of all, from the edit panel.
func (s *Site) SetRowVSwitch(w http.ResponseWriter, r *http.Request) error {
	op, err := s.Operations.SetVSwitch(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), r.PostFormValue("vswitch"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadServersPage, err)
	}
	return s.RedirectStarted(w, r, rowURL(r, op.ServerID), "Robot is asked to change its vSwitch")
}
