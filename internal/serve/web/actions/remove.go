package actions

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// modeField holds verb.DeleteServer or verb.KeepServer.
const modeField = "then"

const notDeletable = "The manager did not create this server, so it cannot delete it."

// removeNode is the page that starts verb.Destroy or verb.Leave, which have the same options. It is not an operation.
var removeNode = verb.Verb{Kind: "server.remove-node", Options: verb.LeaveOptions{}}

// removal is the choice between deleting and keeping a server.
type removal struct {
	mode      string // "" until the user has chosen
	mayDelete bool
}

// chooseMode makes req a request for the operation that has this removal mode.
func (req *request) chooseMode(mode string) {
	req.Verb, req.removal = verb.ByRemovalMode(verb.KeepServer), &removal{mode: mode}
	switch mode {
	case verb.DeleteServer:
		req.Verb = verb.ByRemovalMode(mode)
		req.Page.Heading, req.Page.Summary = "Remove %s and delete its server", "The server is deleted at Hetzner."
	case verb.KeepServer:
		req.Page.Heading = "Remove %s and keep its server"
	default:
		req.removal.mode, req.Does = "", nil
		req.Page.Heading, req.Page.Summary = "Remove node %s", "Drains the node and removes it from its cluster."
	}
	req.Page.Label = "Remove node"
}

// fitRemoval resolves a request for removeNode. Its dry run also checks the server's labels, and has the last word.
func (s *Site) fitRemoval(r *http.Request, req *request) error {
	if req.Kind != removeNode.Kind {
		return nil
	}
	order, err := cloudproject.OrderOfServer(r.Context(), s.Store, req.server)
	switch mode := formValues(r).Get(modeField); {
	case !req.server.IsNode() && mode != verb.KeepServer:
		req.chooseMode(verb.DeleteServer)
		req.Page.Label, req.Page.Heading = "Delete server", "Delete server %s"
		if order.ID == "" { // the dry run refuses
			req.Page.Summary = notDeletable + " " + s.DescribeBilling(r.Context(), req.server)
		}
	case order.ID != "":
		req.chooseMode(mode)
		req.removal.mayDelete = true
		// The guards stay on the page when the choice changes.
		req.Guards = lists.Union(verb.ByRemovalMode(verb.DeleteServer).Guards, verb.ByRemovalMode(verb.KeepServer).Guards)
	case mode == verb.DeleteServer: // the user must notice that the server stays
		req.chooseMode("")
	default:
		req.chooseMode(verb.KeepServer)
	}
	return err
}

// addRemoval adds the choice to the page of removeNode, and the other ways to remove the node.
func (s *Site) addRemoval(ctx context.Context, req request, d *actionData) error {
	v := req.server
	if req.removal == nil || !v.IsNode() {
		return nil
	}
	field := page.Field{Form: req.formName(), Name: modeField, Label: "Server", Value: req.removal.mode}
	in := input{Kind: pickInput, Field: field, Choices: []page.Choice{
		{Value: verb.DeleteServer, Name: "Delete the server", Meaning: "It is deleted at Hetzner, and no longer billed."},
		{Value: verb.KeepServer, Name: "Keep the server", Meaning: "It becomes unassigned. " + s.DescribeBilling(ctx, v)},
	}}
	if !req.removal.mayDelete {
		in.Choices, in.Hint = in.Choices[1:], notDeletable
	}
	d.Main, d.DetachURL = []input{in}, req.targetURL()+"/release"
	mayBeLost := v.State == fleet.Unhealthy || v.Power == fleet.PowerOff || !v.MissingAt.IsZero()
	d.MoreOpen = d.MoreOpen || mayBeLost

	podLists, err := s.Store.PodLists(ctx)
	if err != nil {
		return err
	}
	if l := podLists[req.cluster.ID]; l.Warning(fleet.PodsPending).Count+l.Warning(fleet.NoHeadroom).Count > 0 {
		d.Plan.Warnings = append(d.Plan.Warnings, page.Notice{
			Tone: page.Attention, Text: req.cluster.Name + " is short of capacity, so evicted pods may stay Pending.",
		})
	}

	pool, _, err := s.Store.GroupOf(ctx, v)
	if pool.ID == "" {
		return err
	}
	// A link replaces the dry run's warning, which ends in a command line.
	warning, err := manage.DescribeLeavingGroup(ctx, s.Store, v)
	d.Plan.Warnings = slices.DeleteFunc(d.Plan.Warnings, func(n page.Notice) bool { return n.Text == v.Name+": "+warning })
	effect := "Node pool " + pool.Name + " keeps its count, and buys a replacement"
	if pool.Hold.Paused {
		effect += " once it is resumed"
	} else if req.removal.mayDelete {
		effect += " once this server is deleted"
	}
	scaleDown := page.GroupURL(req.cluster.ID, url.Values{"group": {pool.Name}, "remove": {v.ID}})
	d.Plan.Warnings = append(d.Plan.Warnings, page.Notice{
		Tone: page.Attention, Text: effect + ".",
		Link: page.Option{Value: scaleDown, Name: "Scale down instead…"},
	})
	return err
}
