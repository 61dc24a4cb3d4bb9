package servers

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/logs"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// logPageSize is the number of lines on the initial page and in each batch that nodelogs.js fetches on scrolling.
const logPageSize = 250

// logsData is the view model of the node logs page.
type logsData struct {
	nodeRef            string // Filter.Node, as commands take it
	Filter             logsFilter
	Nodes              []page.Option
	Lines              []nodeLine
	OlderURL, NewerURL string // "" if there are no such lines
	Status             logs.Status
	Warnings           []page.Notice
	Disabled           bool
}

// maxLineBytes limits a log line on the page. The CLI shows whole lines.
const maxLineBytes = 4000

func truncateLine(text string) string {
	if len(text) <= maxLineBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxLineBytes], "") + fmt.Sprintf("… and %d more bytes", len(text)-maxLineBytes)
}

// nodeLine is a log line prepared for display.
type nodeLine struct {
	logs.Line
	Name   string // the node's name
	Fields string
}

// logsFilter is the URL of the logs page, parsed.
type logsFilter struct {
	Text          string
	Regexp        bool
	Node          string // server id, or the name of an unknown sender
	Service       string
	Level         string
	From, To      string // UTC, in formTimeLayout
	Before, After string // line ids
	Newest        bool   // with After: the newest lines instead of the next
}

func parseLogsFilter(q url.Values) logsFilter {
	return logsFilter{
		Text: strings.TrimSpace(q.Get("text")), Regexp: q.Get("regexp") == "true", Node: q.Get("node"),
		Service: strings.TrimSpace(q.Get("service")), Level: q.Get("level"),
		From: q.Get("from"), To: q.Get("to"), Before: q.Get("before"), After: q.Get("after"), Newest: q.Get("newest") == "true",
	}
}

// isFiltering reports whether the filter excludes any lines.
func (f logsFilter) isFiltering() bool {
	return f != logsFilter{Before: f.Before, After: f.After}
}

func (f logsFilter) query() url.Values {
	q := url.Values{}
	for name, value := range map[string]string{
		"text": f.Text, "regexp": page.TrueOrEmpty(f.Regexp), "node": f.Node, "service": f.Service, "level": f.Level, "from": f.From, "to": f.To, "before": f.Before, "after": f.After,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	return q
}

func (f logsFilter) pageURL() string { return page.WithQuery("/logs", f.query()) }

// linesURL returns the URL that serves the bare lines, without a paging position.
func (f logsFilter) linesURL() string {
	f.Before, f.After = "", ""
	return "/logs/lines?" + f.query().Encode()
}

func (f logsFilter) urlWith(change func(*logsFilter)) string {
	f.Before, f.After = "", ""
	change(&f)
	return f.pageURL()
}

const formTimeLayout = "2006-01-02T15:04"

func (f logsFilter) toSearchQuery() (q logs.Query, err error) {
	q = logs.Query{
		Filter: logs.Filter{Level: f.Level}, Limit: logPageSize, Before: f.Before, After: f.After, PreferOldest: f.After != "" && !f.Newest,
	}
	if f.Node != "" {
		q.Nodes = []string{f.Node}
	}
	if f.Service != "" {
		q.Services = strings.FieldsFunc(f.Service, func(r rune) bool { return r == ',' || r == ' ' })
	}
	if q.Text = f.Text; f.Regexp {
		q.Text, q.Regexp = "", f.Text
	}
	if q.Since, err = parseFormTime(f.From); err != nil {
		return q, err
	}
	if q.Until, err = parseFormTime(f.To); err != nil {
		return q, err
	}
	return q, q.Validate()
}

// parseFormTime parses the value of a time field, ignoring seconds. An empty value is the zero time.
func parseFormTime(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	at, err := time.Parse(formTimeLayout, text[:min(len(text), len(formTimeLayout))])
	if err != nil {
		return time.Time{}, fleet.Errorf(fleet.Invalid, "%q is not a time", text).WithHint("use the format 2027-01-31T13:00")
	}
	return at, nil
}

// LoadNodeLogsPage loads the logs of all nodes.
func (s *Site) LoadNodeLogsPage(r *http.Request) (page.View, error) {
	d, err := s.loadLogsData(r.Context(), parseLogsFilter(r.URL.Query()))
	v := page.View{
		Title: "Logs", Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: d.Filter.pageURL(),
		Body: func([]fleet.LogLine) templ.Component { return logsPage(d) },
	}
	return d.withLogExtras(v), err
}

// withLogExtras adds the script, commands and export.
func (d logsData) withLogExtras(v page.View) page.View {
	v.Scripts, v.Commands = []string{"nodelogs.js"}, logsCommands(d)
	v.Sheet = func() (page.Sheet, error) {
		out := page.Sheet{Name: "logs", NoFooterLink: true, Columns: []string{"at", "node", "service", "level", "text", "fields"}}
		for _, l := range d.Lines {
			out.Rows = append(out.Rows, []string{l.At.UTC().Format(time.RFC3339Nano), l.Name, l.Service, l.Level, l.Text, l.Line.Fields})
		}
		return out, nil
	}
	return v
}

func (s *Site) loadLogsData(ctx context.Context, f logsFilter) (d logsData, err error) {
	d.Filter = f
	if s.Logs == nil {
		d.Disabled = true
		return d, nil
	}
	server, err := s.Store.ServerIn(ctx, "", f.Node)
	if err != nil && fleet.KindOf(err) != fleet.NotFound { // a sender need not be a server
		return d, err
	}
	f.Node = cmp.Or(server.ID, f.Node)
	d.Filter, d.nodeRef = f, cmp.Or(server.Ref(), f.Node)
	names, err := s.Store.AllServerNames(ctx)
	if err != nil {
		return d, err
	}
	visible, err := s.Store.VisibleServers(ctx)
	if err != nil {
		return d, err
	}
	d.Status = s.Logs.Status().For(visible)
	d.Warnings = logsWarnings(d.Status)
	d.Nodes = []page.Option{{Value: "", Name: "All nodes"}}
	for _, n := range d.Status.Nodes {
		id, name := logs.SplitNodeKey(n.Node)
		d.Nodes = append(d.Nodes, page.Option{Value: cmp.Or(id, name), Name: cmp.Or(names[id], name)})
	}
	if page.OptionNames(d.Nodes)[f.Node] == "" { // it has sent nothing
		d.Nodes = append(d.Nodes, page.Option{Value: f.Node, Name: d.nodeRef})
	}
	found, err := s.searchLogs(ctx, f, names)
	if err != nil {
		return d, err
	}
	d.Lines = found.lines
	if n := len(d.Lines); n > 0 {
		if found.More || f.After != "" {
			d.OlderURL = f.urlWith(func(f *logsFilter) { f.Before = d.Lines[0].ID() })
		}
		if f.Before != "" || f.After != "" && found.More {
			d.NewerURL = f.urlWith(func(f *logsFilter) { f.After = d.Lines[n-1].ID() })
		}
	}
	return d, nil
}

type logSearchResult struct {
	logs.SearchResult
	lines []nodeLine
}

func (s *Site) searchLogs(ctx context.Context, f logsFilter, names map[string]string) (out logSearchResult, err error) {
	q, err := f.toSearchQuery()
	if err != nil {
		return out, err
	}
	if q.Visible, err = s.Store.VisibleServers(ctx); err != nil {
		return out, err
	}
	out.SearchResult, err = s.Logs.Store.Search(ctx, q)
	for _, l := range out.Lines {
		id, name := logs.SplitNodeKey(l.Node)
		shown := nodeLine{Line: l, Name: cmp.Or(names[id], name)}
		if l.Service != "kernel" { // kernel fields only repeat the line's prefix
			shown.Fields = truncateLine(l.Fields)
		}
		shown.Text = truncateLine(l.Text)
		out.lines = append(out.lines, shown)
	}
	return out, err
}

// ServeLogLines serves the bare lines before or after a given line, for scrolling. The X-More header signals further lines.
func (s *Site) ServeLogLines(w http.ResponseWriter, r *http.Request) error {
	if s.Logs == nil {
		return fleet.Errorf(fleet.NotFound, "log collection is disabled on this manager")
	}
	f := parseLogsFilter(r.URL.Query())
	names, err := s.Store.AllServerNames(r.Context())
	if err != nil {
		return err
	}
	found, err := s.searchLogs(r.Context(), f, names)
	if err != nil {
		return err
	}
	if found.More {
		w.Header().Set("X-More", "true")
	}
	return page.WriteHTML(r.Context(), w, http.StatusOK, logItems(found.lines))
}

// logsWarnings returns notices about lost, dropped or rejected lines.
func logsWarnings(s logs.Status) (all []page.Notice) {
	if s.Lost > 0 {
		all = append(all, page.Notice{Tone: page.Attention, Text: fleet.FormatCount(int(s.Lost), "line") + " could not be stored since the manager started: " + s.LostReason})
	}
	if s.Dropped > 0 {
		all = append(all, page.Notice{Tone: page.Attention, Text: fleet.FormatCount(int(s.Dropped), "packet") + " dropped by the kernel, because UDP traffic arrived too fast", Hint: "Configure the nodes to use TCP."})
	}
	if f := s.Forward; f != nil && f.Problem != "" {
		all = append(all, page.Notice{Tone: page.Attention, Text: "Forwarding to " + f.To + " is failing: " + f.Problem, Hint: fleet.FormatCount(int(f.Lost), "line") + " lost so far. The rest are buffered in memory."})
	}
	if s.Rejected > 0 {
		from := s.RejectedSenders[0].Address
		if more := len(s.RejectedSenders) - 1; more > 0 {
			from += fmt.Sprintf(" and %d more", more)
		}
		all = append(all, page.Notice{Tone: page.Attention, Text: fleet.FormatCount(int(s.Rejected), "line") + " rejected: no known server has the address " + from, Hint: "If these are your nodes, add their CIDR to the `node-logs-from` setting."})
	}
	return all
}

func logsCommands(d logsData) []page.Command {
	f := d.Filter
	text := "text"
	if f.Regexp {
		text = "regexp"
	}
	cli, q := "log search", url.Values{}
	for _, o := range []page.Option{{Value: text, Name: f.Text}, {Value: "node", Name: d.nodeRef}, {Value: "service", Name: strings.ReplaceAll(f.Service, " ", "")}, {Value: "level", Name: f.Level}, {Value: "since", Name: f.From}, {Value: "until", Name: f.To}} {
		if o.Name == "" {
			continue
		}
		if o.Value == "since" || o.Value == "until" {
			o.Name += ":00Z"
		}
		q.Set(o.Value, o.Name)
		if o.Value == "text" {
			cli += " " + page.ShellQuote(o.Name)
			continue
		}
		cli += " --" + o.Value + " " + page.ShellQuote(o.Name)
	}
	api := "GET /api/v1/logs"
	if len(q) > 0 {
		api += "?" + q.Encode()
	}
	return []page.Command{{Label: "Find these lines", CLI: cli, API: api}, {Label: "Follow them", CLI: cli + " --follow", API: strings.Replace(api, "/logs", "/logs/follow", 1)}}
}

// levelLabel returns a level's label and CSS class. Both are empty for info.
func levelLabel(level string) (word, class string) {
	switch level {
	case "", "info":
		return "", ""
	case "debug":
		return "Debug", "debug"
	case "warn":
		return "Warning", "warn"
	}
	return "Error", "error"
}

// describeLogStorage summarizes the senders, the space used and the age of the stored logs.
func describeLogStorage(s logs.Status) string {
	text := fleet.FormatCount(len(s.Nodes), "node") + ", " + fleet.FormatBytes(s.Bytes) + " of " + fleet.FormatBytes(s.MaxBytes)
	if !s.Oldest.IsZero() {
		text += ", since " + page.FormatTimestamp(s.Oldest)
	}
	return text
}
