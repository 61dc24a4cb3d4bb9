package actions

import (
	"context"
	"net/http"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// fateField holds verb.DeleteServer or verb.KeepServer.
const fateField = "then"

// removeNode is the page that starts verb.Destroy or verb.Leave, which have the same options. It is not an operation.
var removeNode = verb.Verb{Kind: "server.remove-node", Options: verb.LeaveOptions{}}

// removal is the choice between deleting and keeping a server.
type removal struct {
	fate  string      // "" until the user has chosen
	order fleet.Order // zero unless the manager may delete the server
}

// chooseFate makes req a request for the operation that gives the server this fate.
func (req *request) chooseFate(fate string, order fleet.Order) {
	req.Verb, req.removal = verb.ByFate(verb.KeepServer), &removal{fate, order}
	switch fate {
	case verb.DeleteServer:
		req.Verb = verb.ByFate(fate)
		req.Page.Heading, req.Page.Summary = "Remove %s and delete its server", "The server is deleted at Hetzner."
	case verb.KeepServer:
		req.Page.Heading = "Remove %s and keep its server"
	default:
		req.removal.fate, req.Does = "", nil
		req.Page.Heading, req.Page.Summary = "Remove node %s", "Drains the node and removes it from its cluster."
	}
	req.Page.Label = "Remove node"
}

// fitRemoval resolves a request for removeNode. Its dry run also checks the server's labels, and has the last word.
func (s *Site) fitRemoval(r *http.Request, req *request) error {
	if req.Kind != removeNode.Kind {
		return nil
	}
	order, err := manage.OrderOfServer(r.Context(), s.Store, req.server)
	switch fate := formValues(r).Get(fateField); {
	case !req.server.IsNode() && fate != verb.KeepServer:
		req.chooseFate(verb.DeleteServer, order)
		req.Page.Label, req.Page.Heading = "Delete server", "Delete server %s"
	case order.ID != "":
		req.chooseFate(fate, order)
		// They stay on the page when the choice changes.
		req.Guards = lists.Union(verb.ByFate(verb.DeleteServer).Guards, verb.ByFate(verb.KeepServer).Guards)
	case fate == verb.DeleteServer: // the user must notice that the server stays
		req.chooseFate("", order)
	default:
		req.chooseFate(verb.KeepServer, order)
	}
	return err
}

func fateInput(form, fate, billed string) input {
	field := page.Field{Form: form, Name: fateField, Label: "Server", Value: fate}
	return input{Kind: pickInput, Field: field, Choices: []page.Choice{
		{Value: verb.DeleteServer, Name: "Delete the server", Meaning: "It is deleted at Hetzner, and no longer billed."},
		{Value: verb.KeepServer, Name: "Keep the server", Meaning: "It becomes unassigned. " + billed},
	}}
}

// addRemoval adds the choice to the page of removeNode, and the other ways to remove the node.
func (s *Site) addRemoval(ctx context.Context, req request, d *actionData) error {
	v := req.server
	if req.removal == nil || !v.IsNode() {
		return nil
	}
	in := fateInput(req.formName(), req.removal.fate, page.DescribeBilling(req.removal.order))
	if req.removal.order.ID == "" {
		in.Choices, in.Hint = in.Choices[1:], "The manager did not create this server, so it cannot delete it."
	}
	d.Main, d.DetachURL = []input{in}, req.targetURL()+"/release"
	mayBeLost := v.State == fleet.Unhealthy || v.Power == fleet.PowerOff || !v.MissingAt.IsZero()
	d.MoreOpen = d.MoreOpen || mayBeLost

	pool, _, err := s.Store.GroupOf(ctx, v)
	if pool.ID != "" {
		scaleDown := page.GroupURL(req.cluster.ID, url.Values{"group": {pool.Name}, "remove": {v.ID}})
		d.Plan.Warnings = append(d.Plan.Warnings, page.Notice{
			Tone: page.Attention, Text: "Node pool " + pool.Name + " keeps its count, so it will order a replacement.",
			Link: page.Option{Value: scaleDown, Name: "Scale down instead…"},
		})
	}
	return err
}

// bulkRemove confirms nothing, so each operation prompts for the name of its server.
func (s *Site) bulkRemove() bulkAction {
	b := s.bulkVerb(verb.ByFate(verb.KeepServer), nil)
	b.path, b.title, b.button, b.donePrefix = "/remove-nodes", "Remove nodes", "Remove %s…", "Removing "
	b.summary = "Drains the nodes and removes them from their clusters. You confirm each by name on the next page."
	b.request = func(r *http.Request) (req request) {
		req.chooseFate(formValues(r).Get(fateField), fleet.Order{})
		return req
	}
	b.inputs = func(r *http.Request) ([]input, error) {
		in := fateInput(bulkForm, b.request(r).removal.fate, "It is still billed.")
		in.Hint = "The manager deletes only servers that it created. It wipes and keeps the others."
		return []input{in}, nil
	}
	b.validate = func(r *http.Request) error { return b.request(r).missingChoice() }
	b.start = func(r *http.Request, actor, id string) (fleet.Operation, error) {
		req := b.request(r)
		return s.Operations.Start(r.Context(), actor, req.Kind, id, req.optionsJSON(false))
	}
	return b
}
