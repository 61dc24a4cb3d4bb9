package actions

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// request is an operation with its target and the options that a person has chosen so far.
type request struct {
	verb.Verb
	server  fleet.Server      // zero if the target is a cluster
	cluster fleet.Cluster     // the target or the server's cluster; zero if there is none
	values  map[string]string // by option name; "" is unset
	nodes   nodeSelection     // zero unless the operation works on nodes that can be ticked
	removal *removal          // nil except on the page that removes a node
}

// loadRequest reads the target from the path, and the options from the form or the query.
func (s *Site) loadRequest(r *http.Request, v verb.Verb) (req request, err error) {
	ctx := r.Context()
	req = request{Verb: v, values: readOptions(v, formValues(r))}
	clusterRef := r.PathValue("ref")
	if v.Target() == verb.Server {
		if req.server, err = s.Store.Server(ctx, r.PathValue("ref")); err != nil {
			return req, err
		}
		if err := s.fitRemoval(r, &req); err != nil || !req.server.Assignment.Assigned() {
			return req, err
		}
		clusterRef = req.server.Assignment.ClusterID
	}
	if req.cluster, err = s.Store.Cluster(ctx, clusterRef); err != nil {
		return req, err
	}

	for _, o := range req.chosenOptions() { // the person chooses before the dry run
		if err := s.Operations.CheckServerOption(ctx, o, req.cluster.ID, req.values[o.Name]); err != nil {
			return req, err
		}
	}
	if o, ok := req.optionOf(verb.Nodes); ok {
		req.nodes, err = s.selectNodes(r, req.cluster, req.values[o.Name])
	}
	return req, err
}

// formValues returns the input of a page's form. A button on another page has its options in the query instead.
func formValues(r *http.Request) url.Values {
	if r.PostForm.Has("form") {
		return r.PostForm
	}
	values := r.URL.Query()
	maps.Copy(values, r.PostForm)
	return values
}

// otherSuffix names the text field for a value that an option's list lacks.
const otherSuffix = "-other"

// readOptions returns the options in form that pages show, with their defaults.
func readOptions(v verb.Verb, form url.Values) map[string]string {
	values := map[string]string{}
	for _, o := range v.OptionList() {
		value, other := strings.TrimSpace(form.Get(o.Name)), strings.TrimSpace(form.Get(o.Name+otherSuffix))
		switch {
		case o.Label == "":
		case o.Kind == reflect.Bool:
			values[o.Name] = page.TrueOrEmpty(field.IsTrue(value))
		case allowsSeveral(o):
			values[o.Name] = strings.Trim(strings.Join(form[o.Name], ",")+","+other, ",")
		default:
			values[o.Name] = cmp.Or(other, value, o.Default)
		}
	}
	return values
}

func allowsSeveral(o verb.Option) bool {
	return o.Source == verb.ControlPlaneNodes || o.Source == verb.Disks
}

// optionOf returns the option whose values come from one of sources.
func (req request) optionOf(sources ...verb.Source) (verb.Option, bool) {
	for _, o := range req.OptionList() {
		if slices.Contains(sources, o.Source) {
			return o, true
		}
	}
	return verb.Option{}, false
}

// chosenOptions returns the options that differ from their defaults.
func (req request) chosenOptions() []verb.Option {
	return slices.DeleteFunc(req.OptionList(), func(o verb.Option) bool { return req.values[o.Name] == "" || req.values[o.Name] == o.Default })
}

func (req request) targetID() string   { return cmp.Or(req.server.ID, req.cluster.ID) }
func (req request) targetName() string { return cmp.Or(req.server.Name, req.cluster.Name) }
func (req request) targetRef() string  { return cmp.Or(req.server.Ref(), req.cluster.Name) }
func (req request) targetURL() string  { return "/" + string(req.Target()) + "s/" + req.targetID() }

// pageVerb returns the verb that gives the page its address, and the form its name.
func (req request) pageVerb() verb.Verb {
	if req.removal != nil {
		return removeNode
	}
	return req.Verb
}

func (req request) formName() string { return req.pageVerb().Name() }

// address returns the URL of the page with these choices.
func (req request) address() string {
	query := req.nodes.query()
	for _, o := range req.chosenOptions() {
		query.Set(o.Name, req.values[o.Name])
	}
	if req.removal != nil && req.removal.mode != "" {
		query.Set(modeField, req.removal.mode)
	}
	return page.ActionURL(req.pageVerb(), req.targetID(), query)
}

// optionsJSON returns the options as the operation takes them. With confirmed set, the operation does not ask before it begins.
func (req request) optionsJSON(confirmed bool) []byte {
	options := map[string]any{}
	for _, o := range req.chosenOptions() {
		options[o.Name] = req.values[o.Name]
		if o.Kind == reflect.Bool {
			options[o.Name] = true
		}
	}
	if o, ok := req.optionOf(verb.Nodes); ok && req.nodes.isPartial() {
		options[o.Name] = strings.Join(req.nodes.tickedRefs(), ",")
	}
	if confirmed && req.NeedsConfirmation() {
		options["yes"] = true
	}
	text, _ := json.Marshal(options) // cannot fail for strings and bools
	return text
}

// missingChoice returns an error if the person must choose something before the operation can be checked or started.
func (req request) missingChoice() error {
	if o, ok := req.optionOf(verb.FreeServers); ok && req.values[o.Name] == "" {
		return fleet.Errorf(fleet.Invalid, "choose the %s", strings.ToLower(o.Label))
	}
	if req.removal != nil && req.removal.mode == "" {
		return fleet.Errorf(fleet.Invalid, "choose what happens to the server")
	}
	// An empty list of nodes would select all of them.
	if req.nodes.isPartial() && req.nodes.tickedCount() == 0 {
		return fleet.Errorf(fleet.Invalid, "select at least one node")
	}
	return nil
}

// losses returns what is lost for good, in sentences. If there is any, the person must type the target's name.
func (req request) losses() (all []string) {
	if req.Wipes {
		all = append(all, fleet.Capitalize(req.Loses))
	}
	for _, o := range req.chosenOptions() {
		if o.Loses != "" {
			all = append(all, o.Loses)
		}
	}
	return all
}

// command returns the equivalent of the page's button for a shell.
func (req request) command(label string) page.Command {
	if o, ok := req.optionOf(verb.FreeServers); ok && req.values[o.Name] == "" {
		req.values = maps.Clone(req.values)
		req.values[o.Name] = fleet.NamePlaceholder
	}

	body := req.optionsJSON(false)
	var words []string
	if options, err := req.ParseOptions(body); err == nil {
		for _, arg := range req.FormatArgs(options) {
			words = append(words, page.ShellQuote(arg))
		}
	}
	return page.Command{
		Label: label,
		CLI:   fleet.CommandLine(req.Command(), page.ShellQuote(req.targetRef()), words...) + " --wait",
		API:   "POST /api/v1" + req.targetURL() + "/" + req.Path() + " " + string(body),
	}
}
