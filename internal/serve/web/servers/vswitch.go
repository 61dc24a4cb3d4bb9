package servers

import (
	"context"
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func (s *Site) loadVSwitchPage(r *http.Request) (page.View, error) {
	t, err := s.loadActionTarget(r)
	if err != nil {
		return page.View{}, err
	}
	options, err := s.vswitchOptions(r.Context(), t.Server)
	if err != nil {
		return page.View{}, err
	}

	d := actionData{
		Name: "vswitch", Title: "Move " + t.Name + " to another vSwitch", Button: "Move " + t.Name,
		Summary:  "Connections over its current vSwitch are dropped.",
		Fields:   page.SelectField(page.Field{Form: "vswitch", Name: "vswitch", Label: "vSwitch", Value: t.prefill("vswitch", t.VSwitchID), Options: options}),
		Steps:    []string{"Robot detaches " + t.Name + " from all other vSwitches.", "Robot attaches it to the selected one. Each change takes 10 to 120 seconds."},
		Refusals: []string{"A node is not moved if it would lose its cluster’s private network."},
		Command:  serverCommand("Move it", t.Server, "vswitch", "VSWITCH", formatServerCall("PATCH", "", t.Server, map[string]any{"vSwitch": "VSWITCH-ID"})),
	}
	switch {
	case t.Provider != fleet.HetznerRobot:
		d.Problem = "Only dedicated (Robot) servers can join a vSwitch."
	case len(options) == 0:
		d.Problem = "Its account has no vSwitch. Create one in Robot, then sync the account."
	}
	return d.view(t), nil
}

// vswitchOptions returns "None" and the vSwitches that a server can join, or nil if there are none.
func (s *Site) vswitchOptions(ctx context.Context, v fleet.Server) ([]page.Option, error) {
	if v.Provider != fleet.HetznerRobot {
		return nil, nil
	}
	options, err := s.VSwitchOptions(ctx, v.AccountID, v.VSwitchID)
	if len(options) == 1 {
		return nil, err
	}
	return options, err
}

// MoveToVSwitch moves the server into a vSwitch, or out of all.
func (s *Site) MoveToVSwitch(w http.ResponseWriter, r *http.Request) error {
	op, err := s.InstallOps.SetVSwitch(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), r.PostFormValue("vswitch"))
	if err != nil {
		return s.RejectForm(w, r, s.loadVSwitchPage, err)
	}
	return s.RedirectToRun(w, r, op)
}
