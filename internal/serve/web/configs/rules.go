package configs

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// rulesData is the view model of the page of label and taint rules.
type rulesData struct {
	Rows     []ruleRow
	Clusters []page.Option
	Draft    ruleDraft
}

// ruleRow is a rule and the servers that it currently matches.
type ruleRow struct {
	ID, Name, Match    string
	ClusterID, Cluster string
	Labels             []string
	Taints             []string
	Servers            ruleServers
	Created            time.Time
	Off                bool
}

// ruleServers lists the servers that a rule matches.
type ruleServers struct {
	Names      []string
	Unassigned int // how many of them are in no cluster yet
	// ByLabel is set if the match depends on Kubernetes labels, which are not known here.
	ByLabel bool
}

// ruleDraft is a rule being edited, with a preview of the servers it would match.
type ruleDraft struct {
	ID                             string // "" for a new rule
	Name                           string // "" to derive it, or to keep it
	Match, Cluster, Labels, Taints string
	Servers                        ruleServers
	Effect                         string // the labels and taints it would set
	Problem                        string // parse error of the labels or taints
	HasMatch                       bool
}

const ruleForm = "rule"

func (s *Site) LoadRulesPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	servers, err := s.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return page.View{}, err
	}

	d := rulesData{Draft: parseRuleDraft(page.RequestValues(r), servers)}
	if d.Rows, err = s.ruleRows(ctx, servers); err != nil {
		return page.View{}, err
	}
	if d.Clusters, err = s.ClusterOptions(ctx, page.Option{Value: "", Name: "All clusters"}); err != nil {
		return page.View{}, err
	}
	return page.View{
		Title: "Rules", Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}}, Address: d.Draft.pageURL(),
		Body:  func([]fleet.LogLine) templ.Component { return rulesPage(d) },
		Parts: []page.Part{page.NewPart("rules-table", d.Rows, rulesTable), page.NewPart("rule-preview", d.Draft, rulePreview)}, ReloadOn: page.MatchTables("rules", "servers", "clusters"),
		Sheet: func() (page.Sheet, error) { return rulesSheet(d.Rows), nil },
		Commands: []page.Command{
			{Label: "List the rules", CLI: "rule list", API: "GET /api/v1/rules"},
			d.Draft.command(),
			{Label: "Update one", CLI: "rule update NAME --label KEY=VALUE --remove KEY", API: `PATCH /api/v1/rules/NAME {"labels":{"KEY":"VALUE"}}`},
			{Label: "Delete one", CLI: "rule delete NAME", API: "DELETE /api/v1/rules/NAME"},
		},
	}, nil
}

type ruleData struct {
	Rule     ruleRow
	Files    page.FileParts
	Clusters []page.Option
	Draft    ruleDraft
}

// LoadRulePage loads the page that edits a rule.
func (s *Site) LoadRulePage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	servers, err := s.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return page.View{}, err
	}

	v, err := s.Store.Rule(ctx, r.PathValue("id"))
	if err != nil {
		return page.View{}, err
	}
	rows, err := s.ruleRows(ctx, servers)
	if err != nil {
		return page.View{}, err
	}

	form := page.RequestValues(r)
	if !form.Has("match") {
		form = url.Values{"name": {v.Name}, "match": {v.Match}, "cluster": {v.ClusterID}, "labels": {strings.Join(labelLines(v.Labels), "\n")}, "taints": {strings.Join(taintLines(v.Taints), "\n")}}
	}
	d := ruleData{Draft: parseRuleDraft(form, servers)}
	d.Draft.ID = v.ID
	if d.Files, err = s.Store.FileParts(ctx, v.ID); err != nil {
		return page.View{}, err
	}

	for _, row := range rows {
		if row.ID == v.ID {
			d.Rule = row
		}
	}

	if d.Clusters, err = s.ClusterOptions(ctx, page.Option{Value: "", Name: "All clusters"}); err != nil {
		return page.View{}, err
	}
	return page.View{
		Title: "Rule " + v.Name, Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}, {Name: "Rules", Href: "/rules"}}, Address: d.Draft.pageURL(),
		Body:  func([]fleet.LogLine) templ.Component { return rulePage(d) },
		Parts: []page.Part{page.NewPart("rule-preview", d.Draft, rulePreview)}, ReloadOn: page.MatchTables("rules", "servers", "clusters"),
		Commands: []page.Command{
			{Label: "Update it", CLI: "rule update " + v.Name + " --label KEY=VALUE --remove KEY", API: "PATCH /api/v1/rules/" + v.Name + ` {"match":"TEXT"}`},
			{Label: "Delete it", CLI: "rule delete " + v.Name, API: "DELETE /api/v1/rules/" + v.Name},
		},
	}, nil
}

func (s *Site) ruleRows(ctx context.Context, servers []fleet.Server) ([]ruleRow, error) {
	all, err := s.Store.Rules(ctx, "")
	if err != nil {
		return nil, err
	}
	clusters, err := s.ClusterNames(ctx)
	rows := make([]ruleRow, 0, len(all))
	for _, v := range all {
		rows = append(rows, ruleRow{
			ID: v.ID, Name: v.Name, Match: v.Match, ClusterID: v.ClusterID, Cluster: clusters[v.ClusterID], Labels: labelLines(v.Labels), Taints: taintLines(v.Taints),
			Servers: matchServers(v, servers), Created: v.CreatedAt, Off: v.Off,
		})
	}
	return rows, err
}

func matchServers(v fleet.Rule, servers []fleet.Server) (out ruleServers) {
	out.ByLabel = v.UsesLabels()
	for i := range servers {
		if v.Matches(&servers[i], nil) {
			out.Names = append(out.Names, servers[i].Name)
			if !servers[i].Assignment.Assigned() {
				out.Unassigned++
			}
		}
	}
	return out
}

func labelLines(labels map[string]string) []string {
	if len(labels) == 0 {
		return nil
	}
	return strings.Split(fleet.FormatLabels(labels), ",")
}

func taintLines(taints []fleet.Taint) []string {
	var out []string
	for _, t := range taints {
		out = append(out, t.String())
	}
	return out
}

func rulesSheet(rows []ruleRow) page.Sheet {
	out := page.Sheet{Name: "rules", Columns: []string{"id", "match", "cluster", "labels", "taints", "servers", "created", "name", "off"}}
	for _, v := range rows {
		out.Rows = append(out.Rows, []string{v.ID, v.Match, v.Cluster, strings.Join(v.Labels, " "), strings.Join(v.Taints, " "), strings.Join(v.Servers.Names, " "), page.FormatTimestamp(v.Created), v.Name, strconv.FormatBool(v.Off)})
	}
	return out
}

func readRuleForm(q url.Values) ruleDraft {
	return ruleDraft{Name: strings.TrimSpace(q.Get("name")), Match: strings.TrimSpace(q.Get("match")), Cluster: q.Get("cluster"), Labels: q.Get("labels"), Taints: q.Get("taints")}
}

func parseRuleDraft(q url.Values, servers []fleet.Server) ruleDraft {
	d := readRuleForm(q)
	if d.Match == "" {
		return d
	}
	d.HasMatch = true
	d.Servers = matchServers(fleet.Rule{Match: d.Match, ClusterID: d.Cluster}, servers)
	v, err := d.toRule()
	if err != nil {
		d.Problem = fleet.Capitalize(err.Error())
		return d
	}
	d.Effect = strings.Join(append(labelLines(v.Labels), taintLines(v.Taints)...), ", ")
	return d
}

func (d *ruleDraft) toRule() (v fleet.Rule, err error) {
	v = fleet.Rule{Name: d.Name, Match: d.Match, ClusterID: d.Cluster}
	if v.Labels, err = fleet.ParseLabels(d.Labels); err != nil {
		return v, err
	}
	v.Taints, err = fleet.ParseTaints(d.Taints)
	return v, err
}

// formPath returns the path of the page that holds the rule's form.
func (d *ruleDraft) formPath() string {
	if d.ID != "" {
		return "/rules/" + url.PathEscape(d.ID)
	}
	return "/rules"
}

func (d *ruleDraft) pageURL() string {
	if !d.HasMatch || d.ID != "" {
		return d.formPath()
	}
	q := url.Values{"match": {d.Match}}
	for name, value := range map[string]string{"name": d.Name, "cluster": d.Cluster, "labels": d.Labels, "taints": d.Taints} {
		if value != "" {
			q.Set(name, value)
		}
	}
	return "/rules?" + q.Encode()
}

// command returns the CLI and REST equivalents of creating the rule.
func (d *ruleDraft) command() page.Command {
	v, err := d.toRule()
	if err != nil || !d.HasMatch {
		return page.Command{Label: "Create one", CLI: "rule create --match TEXT --label KEY=VALUE --taint KEY=VALUE:NoSchedule", API: `POST /api/v1/rules {"match":"TEXT","labels":{"KEY":"VALUE"}}`}
	}
	cli, body := "rule create --match "+page.ShellQuote(v.Match), map[string]any{"match": v.Match}
	if v.Name != "" {
		cli += " --name " + page.ShellQuote(v.Name)
		body["name"] = v.Name
	}
	if v.ClusterID != "" {
		cli += " --cluster " + page.ShellQuote(v.ClusterID)
		body["cluster"] = v.ClusterID
	}
	for _, l := range labelLines(v.Labels) {
		cli += " --label " + page.ShellQuote(l)
		body["labels"] = v.Labels
	}
	for _, t := range v.Taints {
		cli += " --taint " + page.ShellQuote(t.String())
		body["taints"] = v.Taints
	}
	return page.Command{Label: "Create this rule", CLI: cli, API: "POST /api/v1/rules " + formatJSON(body)}
}

func (s *Site) CreateRule(w http.ResponseWriter, r *http.Request) error {
	d := readRuleForm(r.PostForm)
	v, err := d.toRule()
	if err == nil {
		v, err = s.Manager.AddRule(r.Context(), access.Actor(r.Context()), v)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadRulesPage, err)
	}
	servers, err := s.Store.Servers(r.Context(), store.ServerFilter{IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return err
	}
	return s.RedirectDone(w, r, "/rules", "Created the rule “"+v.Name+"”. It matches "+fleet.FormatCount(len(matchServers(v, servers).Names), "server"))
}

// UpdateRule saves a rule, which keeps its position in the order.
func (s *Site) UpdateRule(w http.ResponseWriter, r *http.Request) error {
	d := readRuleForm(r.PostForm)
	v, err := d.toRule()
	if err == nil {
		change := manage.RuleChange{Match: &v.Match, Cluster: &v.ClusterID, Labels: &v.Labels, Taints: &v.Taints}
		if d.Name != "" {
			change.Name = &d.Name
		}
		v, err = s.Manager.ChangeRule(r.Context(), access.Actor(r.Context()), r.PathValue("id"), change)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadRulePage, err)
	}
	return s.RedirectDone(w, r, "/rules", "Saved the rule “"+v.Name+"”")
}

func (s *Site) DeleteRule(w http.ResponseWriter, r *http.Request) error {
	v, err := s.Store.Rule(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	if err := s.Manager.DeleteRule(r.Context(), access.Actor(r.Context()), v.ID); err != nil {
		return s.RejectForm(w, r, s.LoadRulePage, err)
	}
	return s.RedirectDone(w, r, "/rules", "Deleted the rule “"+v.Name+"”. Its labels and taints are removed from nodes")
}

// ruleClusterOptions returns the clusters, or "every cluster", for which the viewer may make a rule.
func ruleClusterOptions(ctx context.Context, all []page.Option) []page.Option {
	return slices.DeleteFunc(slices.Clone(all), func(o page.Option) bool { return !page.May(ctx, "create-rule", o.Value) })
}
