package actions

import (
	"fmt"
	"net/http"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

func (s *Site) bulkRescue() bulkAction {
	return bulkAction{
		path: "/rescue", action: "rescue-server", title: "Boot the rescue system", button: "Boot the rescue system on %s", noun: "server", donePrefix: "Booting the rescue system on ",
		summary: "Running workloads stop without warning. Disks are only read. Servers over Hetzner’s hourly reset limit wait.",
		command: page.Command{Label: "Boot them into the rescue system", CLI: "server rescue SERVER", API: "POST /api/v1/servers/SERVER/rescue"},
		describe: func(v fleet.Server, row *planRow) {
			switch {
			case v.State == fleet.Ready || v.State == fleet.Configured:
				row.Skipped = "it is a node. Detach it from its cluster first"
			case v.Provider == fleet.Manual:
				row.Detail += " No automatic restart: boot its rescue system manually."
			}
		},
		start: func(r *http.Request, actor, id string) (fleet.Operation, error) {
			return s.InstallOps.Rescue(r.Context(), actor, id)
		},
	}
}

func (s *Site) bulkAssign() bulkAction {
	return bulkAction{
		path: "/servers/assign", action: "assign-server", title: "Assign servers", button: "Assign %s", noun: "server", donePrefix: "Changed the assignment of ",
		summary: "The servers are not changed yet. A server whose config would become invalid is skipped.",
		command: page.Command{
			Label: "Assign servers", CLI: "server assign SERVER SERVER --cluster CLUSTER --role worker", API: `PATCH /api/v1/servers/SERVER/assignment {"cluster": "CLUSTER", "role": "worker"}`,
		},
		inputs: s.loadAssignInputs,
		describe: func(v fleet.Server, row *planRow) {
			if v.IsNode() {
				row.Detail += " It is a node: only its config and schematic can change."
			}
		},
		validate: func(r *http.Request) error {
			if readAssignmentChange(r) == (client.AssignmentChange{}) {
				return fleet.Errorf(fleet.Invalid, "nothing would change").WithHint("choose a cluster, a role, a config or a schematic")
			}
			return nil
		},
		start: func(r *http.Request, actor, id string) (fleet.Operation, error) {
			return fleet.Operation{}, s.assignOne(r, actor, id)
		},
	}
}

// assignOne never takes a node out of its cluster: that needs its name typed, on its own page.
func (s *Site) assignOne(r *http.Request, actor, id string) error {
	v, err := s.Store.Server(r.Context(), id)
	if err != nil {
		return err
	}
	change := readAssignmentChange(r)
	if v.IsNode() && change.Cluster != nil && *change.Cluster == "" {
		return fleet.Errorf(fleet.Refused, "%s is a node", v.Name).WithHint("detach it from its cluster on the server’s page")
	}
	_, err = s.Manager.Assign(r.Context(), actor, id, change)
	return err
}

// keepValue is the option that leaves a field unchanged on each server. It cannot collide with an id.
const keepValue = "as-it-is"

func (s *Site) loadAssignInputs(r *http.Request) ([]input, error) {
	keep, inherit := page.Option{Value: keepValue, Name: "Unchanged"}, page.Option{Name: "Cluster default"}
	clusters, err := s.ClusterOptions(r.Context(), keep)
	if err != nil {
		return nil, err
	}
	configs, err := s.ConfigOptions(r.Context(), keep, inherit)
	if err != nil {
		return nil, err
	}
	schematics, err := s.SchematicOptions(r.Context(), keep, inherit)

	list := func(name, hint string, options []page.Option) input {
		return input{Kind: selectInput, Field: page.Field{Form: bulkForm, Name: name, Label: fleet.Capitalize(name), Hint: hint, Value: keepValue, Options: options}}
	}
	return []input{
		list("cluster", "", append(clusters, page.Option{Value: records.Unassigned, Name: "None (unassign)"})),
		list("role", "A missing role is inferred from the server’s name.", append([]page.Option{keep}, records.RoleOptions()[1:]...)),
		list("config", "", configs),
		list("schematic", "", schematics),
	}, err
}

func readAssignmentChange(r *http.Request) (change client.AssignmentChange) {
	if r.PostFormValue("cluster") == records.Unassigned {
		return client.AssignmentChange{Cluster: new("")}
	}
	for name, field := range map[string]**string{"cluster": &change.Cluster, "config": &change.Config, "schematic": &change.Schematic} {
		if value := r.PostFormValue(name); value != keepValue && r.PostForm.Has(name) {
			*field = &value
		}
	}
	if role := r.PostFormValue("role"); role != "" && role != keepValue {
		change.Role = &role
	}
	return change
}

func (s *Site) bulkVSwitch() bulkAction {
	return bulkAction{
		path: "/servers/vswitch", action: "change-server", title: "Move servers into a vSwitch", button: "Change the vSwitch of %s", noun: "server", donePrefix: "Changing the vSwitch of ",
		summary: "Each server leaves its current vSwitch. Nodes stay in their cluster’s vSwitch, to keep their private network.",
		command: page.Command{Label: "Move one server", CLI: "server vswitch SERVER VSWITCH", API: `PATCH /api/v1/servers/SERVER {"vSwitch": "VSWITCH-ID"}`},
		inputs:  s.loadVSwitchInputs,
		describe: func(v fleet.Server, row *planRow) {
			switch {
			case v.Provider != fleet.HetznerRobot:
				row.Skipped = "only dedicated (Robot) servers can join a vSwitch"
			case v.VSwitchID != "":
				row.Detail += " Already in a vSwitch."
			}
		},
		start: func(r *http.Request, actor, id string) (fleet.Operation, error) {
			return s.InstallOps.SetVSwitch(r.Context(), actor, id, r.PostFormValue("vswitch"))
		},
	}
}

func (s *Site) loadVSwitchInputs(r *http.Request) ([]input, error) {
	all, err := s.Store.VSwitches(r.Context(), "")
	options := []page.Option{{Name: "None (detach)"}}
	for _, v := range all {
		if v.MissingAt.IsZero() {
			options = append(options, page.Option{Value: v.ID, Name: fmt.Sprintf("%s, VLAN %d", v.Name, v.VLAN)})
		}
	}
	field := page.Field{Form: bulkForm, Name: "vswitch", Label: "vSwitch", Options: options, Hint: "Robot applies one change at a time, in 10 to 120 s."}
	return []input{{Kind: selectInput, Field: field}}, err
}
