package orders

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

const createForm = "order"

// createData is the form for new servers.
type createData struct {
	Form     page.ActionForm
	Catalog  catalog
	Values   url.Values
	Clusters []page.Option           // empty for a new cluster
	New      records.ClusterDefaults // zero unless the cluster is new

	Balancers    []page.Option // for a new cluster
	BalancerHint string
}

// LoadCreatePage loads the form that orders Cloud servers, or its preview. The servers join the cluster that the address names,
// or a new one with ?new=true and if there is none.
func (s *Site) LoadCreatePage(r *http.Request) (page.View, error) {
	if wantsPreview(r, createForm) {
		return s.loadQuotePage(r)
	}
	ctx, given := r.Context(), page.RequestValues(r)
	d := createData{Form: page.ActionForm{
		Name: createForm, Title: "Create Cloud servers", Post: page.CreateServersPath, Back: "/servers", Button: "Review cost", Hint: "Nothing is ordered yet.",
		Summary: "The manager orders them at Hetzner, installs Talos, and adds them to the cluster.",
	}}
	clusters, err := s.Store.Clusters(ctx)
	if err != nil {
		return page.View{}, err
	}

	var c fleet.Cluster
	address := url.Values{"new": {"true"}}
	if len(clusters) == 0 || field.IsTrue(given.Get("new")) {
		d.Form.Title, d.Form.Summary = "New Cloud cluster", "The manager orders the servers at Hetzner, installs Talos, and bootstraps the cluster."
		d.Form.Back = records.CreateClusterPath
		d.New, err = s.LoadClusterDefaults(ctx, clusters)
	} else {
		d.Clusters = page.BuildOptions(nil, clusters, func(c fleet.Cluster) page.Option { return page.Option{Value: c.ID, Name: c.Name} })
		c, err = s.Store.Cluster(ctx, cmp.Or(given.Get("cluster"), clusters[0].ID))
		address = url.Values{"cluster": {c.ID}, "replace": given["replace"]}
	}
	if err != nil {
		return page.View{}, err
	}
	if given.Get("cluster") != "" {
		d.Form.Back = "/clusters/" + c.ID
	}

	inProject := func(id string) string {
		return page.WithQuery(page.CreateServersPath, address) + "&account=" + url.QueryEscape(id)
	}
	if d.Catalog, err = s.loadCatalog(ctx, given.Get("account"), c.ID, inProject); err != nil {
		return page.View{}, err
	}
	body := problemPage(d.Form, d.Catalog)
	if d.Catalog.Problem == nil {
		if d.Values = given; r.Method != http.MethodPost {
			d.Values, err = s.proposeServers(ctx, c, d.Catalog)
			for _, name := range []string{"workers", "type", "location"} { // from a remedy
				if given.Has(name) {
					d.Values[name] = given[name]
				}
			}
		}
		if err == nil && given.Has("replace") {
			err = s.proposeReplacement(ctx, &d, c, given.Get("replace"))
		}
		if c.ID == "" && page.MayPost(ctx, "/clusters") { // they may belong to clusters that others cannot see
			d.Balancers, d.BalancerHint = s.loadBalancerOptions(ctx, d.Catalog.Account.ID)
		}
		body = createPage(d)
	}
	return createView(d.Form, body, page.Command{Label: "List server types and prices", CLI: "server types", API: "GET /api/v1/server-types"}), err
}

// loadBalancerOptions lists the project's load balancers. The form also works without them, so a failure is only a hint.
func (s *Site) loadBalancerOptions(ctx context.Context, accountID string) (options []page.Option, hint string) {
	const unlisted = "The project’s load balancers could not be listed. Reload the page to try again."
	options = []page.Option{{Name: "None"}}
	driver, err := s.Cloud.NetworkDriver(ctx, accountID)
	if err != nil {
		return options, unlisted
	}
	balancers, err := driver.LoadBalancers(ctx)
	if err != nil {
		return options, unlisted
	}
	for _, b := range balancers {
		options = append(options, page.Option{Value: b.Name, Name: b.Name + " (" + b.Address + ")"})
	}
	return options, "Used instead of a new one. It needs a TCP service to port 6443."
}

// proposeServers returns the form's first values: the cluster's unfilled orders, a worker like one of its Cloud servers,
// or a cluster that survives the loss of a control plane. c is zero for a new cluster.
func (s *Site) proposeServers(ctx context.Context, c fleet.Cluster, listed catalog) (url.Values, error) {
	values := url.Values{"cluster": {c.ID}, "controlPlanes": {"3"}, "workers": {"2"}, "location": listed.Locations[:min(1, len(listed.Locations))]}
	if c.ID == "" {
		values["location"] = placement.Locations(listed.Types)
		values.Set("type", placement.Type(placement.TypesIn(listed.Types, values["location"])))
		return values, nil
	}
	orders, err := s.Store.Orders(ctx, store.OrderFilter{ClusterID: c.ID, Open: true})
	unfilled := map[fleet.Role]int{}
	for _, o := range orders {
		if cloud.IsUnfilled(o) {
			unfilled[o.Role]++
			values["type"], values["location"] = []string{o.Type}, o.Locations
		}
	}
	if err != nil || len(unfilled) > 0 {
		values.Set("controlPlanes", strconv.Itoa(unfilled[fleet.ControlPlane]))
		values.Set("workers", strconv.Itoa(unfilled[fleet.Worker]))
		return values, err
	}

	values["controlPlanes"], values["workers"] = []string{"0"}, []string{"1"}
	for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} { // a worker wins
		last, err := s.Store.Servers(ctx, store.ServerFilter{
			ClusterID: c.ID, AccountID: listed.Account.ID, Role: role, WithoutFacts: true, Sort: "-name", Limit: 1,
		})
		if err != nil {
			return nil, err
		}
		if len(last) > 0 {
			values["type"], values["location"] = []string{last[0].Product}, []string{last[0].Location}
		}
	}
	return values, nil
}

func createView(form page.ActionForm, body templ.Component, commands ...page.Command) page.View {
	return page.View{
		Title: form.Title, Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: page.CreateServersPath, Commands: commands,
		Body: func([]fleet.LogLine) templ.Component { return body },
	}
}

// parseNewServers reads the form, without the sum.
func parseNewServers(form url.Values) (n client.NewServers, err error) {
	value := func(name string) string { return strings.TrimSpace(form.Get(name)) }
	n = client.NewServers{Account: value("account"), Type: value("type"), ControlPlaneType: value("controlPlaneType"), Locations: form["location"], Name: value("prefix")}
	if field.IsTrue(value("new")) {
		n.NewCluster = &client.NewCluster{
			Name: value("name"), Endpoint: value("endpoint"), TalosVersion: value("talos"), KubernetesVersion: value("kubernetes"),
			Schematic: value("schematic"), LoadBalancer: value("loadBalancer"), CloudNetwork: value("cloudNetwork"), Firewall: field.IsTrue(value("firewall")),
		}
		if err := fleet.CheckName("cluster", n.NewCluster.Name); err != nil {
			return n, page.AtField("name", err)
		}
	} else {
		n.Cluster = value("cluster")
	}

	if n.ControlPlanes, err = parseCount(form, "controlPlanes"); err != nil {
		return n, err
	}
	if n.Workers, err = parseCount(form, "workers"); err != nil {
		return n, err
	}
	n.InPool = n.Workers > 0
	if n.NewCluster != nil {
		parseSetup(form, &n)
	}
	switch total := n.ControlPlanes + n.Workers; {
	case n.NewCluster != nil && n.ControlPlanes == 0:
		return n, page.AtField("controlPlanes", fleet.Errorf(fleet.Invalid, "a new cluster needs a control plane"))
	case total < 1 || total > cloud.MaxServers:
		return n, page.AtField("workers", fleet.Errorf(fleet.Invalid, "order 1 to %d servers at a time", cloud.MaxServers))
	}
	return n, checkTypeAndLocation(form)
}

func (s *Site) quote(r *http.Request) (client.NewServers, client.Quote, error) {
	n, err := parseNewServers(r.PostForm)
	if err != nil {
		return n, client.Quote{}, err
	}
	q, err := s.Cloud.Quote(r.Context(), n)
	return n, q, err
}

func (s *Site) loadQuotePage(r *http.Request) (page.View, error) {
	n, q, err := s.quote(r)
	if err != nil {
		return page.View{}, page.RejectedFormError{Load: s.LoadCreatePage, Err: err}
	}
	servers := fleet.FormatCount(len(q.Servers), "server")
	form := page.ActionForm{
		Name: createForm, Title: "Order " + servers + " for " + q.Cluster, Post: page.CreateServersPath, Back: editURL(r, page.CreateServersPath),
		Summary: fmt.Sprintf("At current prices, project %s is billed %s per month until you destroy %s.", q.Account, fleet.Price(q.Monthly), fleet.Plural(len(q.Servers), "the server", "the servers")),
		Button:  fmt.Sprintf("Order %s for %s per month", servers, formatNet(q.Monthly)), Hint: "Net, at current prices. Hetzner bills by the hour.",
	}
	if q.NewCluster {
		form.Title = "Create cluster " + q.Cluster + " with " + servers
	}
	if n.CreateLoadBalancer {
		form.Summary = fmt.Sprintf("At current prices, project %s is billed %s per month for %s and a load balancer.",
			q.Account, fleet.Price(q.Monthly), servers)
		form.Button = "Order for " + formatNet(q.Monthly) + " per month"
	}
	return createView(form, quotePage(form, n, q, choicesOf(r.PostForm)), createCommands(n, q)...), nil
}

// formatNet returns "107.97 EUR". parseNet is its inverse.
func formatNet(p client.Price) string { return p.Net + " " + p.Currency }

func parseNet(text string) (p client.Price) {
	p.Net, p.Currency, _ = strings.Cut(text, " ")
	return p
}

// createCommands returns the call that orders the same servers, and the command for the control planes among them.
func createCommands(n client.NewServers, q client.Quote) (all []page.Command) {
	n.Account, n.Agreed = q.Account, q.Monthly
	body, _ := json.Marshal(n) // it has only strings and numbers
	all = []page.Command{{Label: "Order them all", API: "POST /api/v1/orders " + string(body)}}
	if q.NewCluster || n.ControlPlanes == 0 {
		return all
	}
	command := fmt.Sprintf("server create --cluster %s --account %s --role %s --type %s --location %s --count %d",
		q.Cluster, q.Account, client.ControlPlane, cmp.Or(n.ControlPlaneType, n.Type), strings.Join(n.Locations, ","), n.ControlPlanes)
	if n.Name != "" {
		command += " --name " + n.Name
	}
	return append(all, page.Command{Label: "Order the control planes", CLI: command})
}

// CreateServers leads to the preview of the form. From the preview it orders, for no more than the sum that was shown.
func (s *Site) CreateServers(w http.ResponseWriter, r *http.Request) error {
	if !r.PostForm.Has(shownField) {
		return s.RedirectToPreview(w, r, page.CreateServersPath, s.LoadCreatePage)
	}
	ctx := context.WithoutCancel(r.Context()) // a second click cancels the first request, and is itself ignored
	n, err := parseNewServers(r.PostForm)
	if err == nil && n.NewCluster != nil {
		err = rights.CheckAction(ctx, "create-cluster", rights.Everywhere)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadCreatePage, err)
	}
	first, err := s.TakePreview(ctx, r.PostForm)
	if err != nil {
		return err
	}
	if !first {
		return s.RedirectStarted(w, r, s.runningOrderURL(ctx, n), "This form was already submitted, or has expired. Nothing new was ordered.")
	}

	if lacksTokenConsent(n) {
		const why = "Nothing was ordered. Allow the API token in the cluster, or go back and deselect the add-ons that need it."
		return s.previewAgain(w, r, page.CreateServersPath, why)
	}
	n.Agreed = parseNet(r.PostForm.Get(shownField))
	ordered, err := s.Cloud.Create(ctx, access.Actor(ctx), n)
	switch {
	case err == nil:
		return s.RedirectToRun(w, r, ordered.Operation)
	case len(ordered.Orders) > 0: // the form would invite a second order
		return s.RedirectStarted(w, r, "/clusters/"+ordered.Cluster.ID, "The servers are ordered, and the operation starts automatically. Do not order them again.")
	}
	if q, quoteErr := s.Cloud.Quote(ctx, n); quoteErr == nil && cloud.CheckAgreed(fleet.Price(q.Monthly), fleet.Price(n.Agreed)) != nil {
		return s.previewAgain(w, r, page.CreateServersPath, "Nothing was ordered, because the price has changed. Review the new cost.")
	}
	return s.RejectForm(w, r, s.LoadCreatePage, err)
}

// runningOrderURL returns the page of the operation that creates servers for the cluster of n, or else the list of operations.
func (s *Site) runningOrderURL(ctx context.Context, n client.NewServers) string {
	if n.NewCluster != nil {
		n.Cluster = n.NewCluster.Name
	}
	c, err := s.Store.Cluster(ctx, n.Cluster)
	if err != nil {
		return page.RunURL()
	}
	ops, _ := s.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: verb.Order.Kind, Active: true, Limit: 1})
	return page.RunURL(ops...)
}
