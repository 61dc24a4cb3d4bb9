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
	"github.com/talos-manager/talos-manager/internal/logs"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// linesShown is how many lines a page begins with, and how many come each time that it is scrolled further. nodelogs.js asks for them.
const linesShown = 250

// logsData is the page of what nodes log.
type logsData struct {
	Filter       logsFilter
	Nodes        []page.Option
	Lines        []nodeLine
	Older, Newer string // addresses; "" if there are none
	Status       logs.Status
	Warnings     []page.Notice
	Off          bool
}

// longestShown is how many bytes of a line a page has; the command line has all.
const longestShown = 4000

// cut shortens what nobody reads on a page.
func cut(text string) string {
	if len(text) <= longestShown {
		return text
	}
	return strings.ToValidUTF8(text[:longestShown], "") + fmt.Sprintf("… and %d bytes more", len(text)-longestShown)
}

// nodeLine is a line as it shows.
type nodeLine struct {
	logs.Line
	Name   string // of its node
	Fields string
}

// logsFilter is the address of the page.
type logsFilter struct {
	Base          string // its path
	Text          string
	Regexp        bool
	Node          string // id, or the name of a sender that is no server
	Service       string
	Level         string
	From, To      string // in UTC, as forms have times
	Before, After string // ids of lines
	Newest        bool   // the newest after that line, not the next ones
}

func logsFilterOf(q url.Values) logsFilter {
	return logsFilter{
		Base: "/logs", Text: strings.TrimSpace(q.Get("text")), Regexp: q.Get("regexp") == "true", Node: q.Get("node"), Service: strings.TrimSpace(q.Get("service")), Level: q.Get("level"),
		From: q.Get("from"), To: q.Get("to"), Before: q.Get("before"), After: q.Get("after"), Newest: q.Get("newest") == "true",
	}
}

// narrow says that some lines are left out.
func (f logsFilter) narrow() bool {
	return f != logsFilter{Base: f.Base, Before: f.Before, After: f.After} && (f.Base == "/logs" || f != logsFilter{Base: f.Base, Node: f.Node, Before: f.Before, After: f.After})
}

func (f logsFilter) query() url.Values {
	q := url.Values{}
	for name, value := range map[string]string{
		"text": f.Text, "regexp": page.TrueOrEmpty(f.Regexp), "node": f.Node, "service": f.Service, "level": f.Level, "from": f.From, "to": f.To, "before": f.Before, "after": f.After,
	} {
		if value != "" && (name != "node" || f.Base == "/logs") {
			q.Set(name, value)
		}
	}
	return q
}

func (f logsFilter) address() string {
	if q := f.query(); len(q) > 0 {
		return f.Base + "?" + q.Encode()
	}
	return f.Base
}

// lines is where the lines alone are, without a place among them.
func (f logsFilter) lines() string {
	f.Base, f.Before, f.After = "/logs", "", ""
	return "/logs/lines?" + f.query().Encode()
}

func (f logsFilter) with(change func(*logsFilter)) string {
	f.Before, f.After = "", ""
	change(&f)
	return f.address()
}

const formTime = "2006-01-02T15:04"

func (f logsFilter) search() (q logs.Query, err error) {
	q = logs.Query{
		Filter: logs.Filter{Level: f.Level}, Limit: linesShown, Before: f.Before, After: f.After, Oldest: f.After != "" && !f.Newest,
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
	for text, at := range map[string]*time.Time{f.From: &q.Since, f.To: &q.Until} {
		if text == "" {
			continue
		}
		if *at, err = time.Parse(formTime, text[:min(len(text), len(formTime))]); err != nil {
			return q, fleet.Errorf(fleet.Invalid, "%q is not a time", text).WithHint("write it like 2027-01-31T13:00")
		}
	}
	return q, q.Validate()
}

// NodeLogs is the page of what all nodes log.
func (s *Site) NodeLogs(r *http.Request) (page.View, error) {
	d, err := s.logsData(r.Context(), logsFilterOf(r.URL.Query()))
	v := page.View{
		Title: "Logs", Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: d.Filter.address(),
		Body: func([]fleet.LogLine) templ.Component { return logsPage(d) },
	}
	return d.finish(v), err
}

// ServerLogs is the page of what one node logs.
func (s *Site) ServerLogs(r *http.Request) (page.View, error) {
	top, err := s.serverTop(r.Context(), r.PathValue("ref"), "/logs")
	if err != nil {
		return page.View{}, err
	}
	f := logsFilterOf(r.URL.Query())
	f.Base, f.Node = top.href("/logs"), top.Server.ID
	d, err := s.logsData(r.Context(), f)
	v := top.view()
	v.Address = f.address()
	v.Body = func([]fleet.LogLine) templ.Component { return serverLogsPage(top, d) }
	v.Parts = []page.Part{top.part()}
	return d.finish(v), err
}

// finish adds what both pages have.
func (d logsData) finish(v page.View) page.View {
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

func (s *Site) logsData(ctx context.Context, f logsFilter) (d logsData, err error) {
	d.Filter = f
	if s.Logs == nil {
		d.Off = true
		return d, nil
	}
	names, err := s.Store.ServerNames(ctx)
	if err != nil {
		return d, err
	}
	d.Status = s.Logs.Status()
	d.Warnings = logsWarnings(d.Status)
	d.Nodes = []page.Option{{Value: "", Name: "All nodes"}}
	for _, n := range d.Status.Nodes {
		id, name := logs.SplitNodeKey(n.Node)
		d.Nodes = append(d.Nodes, page.Option{Value: cmp.Or(id, name), Name: cmp.Or(names[id], name)})
	}
	found, err := s.find(ctx, f, names)
	if err != nil {
		return d, err
	}
	d.Lines = found.lines
	if n := len(d.Lines); n > 0 {
		if found.More || f.After != "" {
			d.Older = f.with(func(f *logsFilter) { f.Before = d.Lines[0].ID() })
		}
		if f.Before != "" || f.After != "" && found.More {
			d.Newer = f.with(func(f *logsFilter) { f.After = d.Lines[n-1].ID() })
		}
	}
	return d, nil
}

type foundLines struct {
	logs.SearchResult
	lines []nodeLine
}

func (s *Site) find(ctx context.Context, f logsFilter, names map[string]string) (out foundLines, err error) {
	q, err := f.search()
	if err != nil {
		return out, err
	}
	out.SearchResult, err = s.Logs.Store.Search(ctx, q)
	for _, l := range out.Lines {
		id, name := logs.SplitNodeKey(l.Node)
		shown := nodeLine{Line: l, Name: cmp.Or(names[id], name)}
		if l.Service != "kernel" { // whose fields say what stands before the text
			shown.Fields = cut(l.Fields)
		}
		shown.Text = cut(l.Text)
		out.lines = append(out.lines, shown)
	}
	return out, err
}

// LogLines answers with lines alone, for a page that is scrolled: the ones before or after a line. X-More says that there are others beyond.
func (s *Site) LogLines(w http.ResponseWriter, r *http.Request) error {
	if s.Logs == nil {
		return fleet.Errorf(fleet.NotFound, "this manager receives no logs of nodes")
	}
	f := logsFilterOf(r.URL.Query())
	names, err := s.Store.ServerNames(r.Context())
	if err != nil {
		return err
	}
	found, err := s.find(r.Context(), f, names)
	if err != nil {
		return err
	}
	if found.More {
		w.Header().Set("X-More", "true")
	}
	return page.WriteHTML(r.Context(), w, http.StatusOK, logItems(found.lines))
}

// logsWarnings are what is lost.
func logsWarnings(s logs.Status) (all []page.Notice) {
	if s.Lost > 0 {
		all = append(all, page.Notice{Tone: page.Attention, Text: page.FormatCount(int(s.Lost), "line") + " could not be kept since the start of the manager: " + s.LostReason})
	}
	if s.Dropped > 0 {
		all = append(all, page.Notice{Tone: page.Attention, Text: page.FormatCount(int(s.Dropped), "packet") + " came too fast over UDP, and the kernel dropped them", Hint: "Have the nodes send over TCP."})
	}
	if f := s.Forward; f != nil && f.Problem != "" {
		all = append(all, page.Notice{Tone: page.Attention, Text: "Lines are not passed on to " + f.To + " at the moment: " + f.Problem, Hint: page.FormatCount(int(f.Lost), "line") + " lost so far. Others wait in memory."})
	}
	if s.Refused > 0 {
		from := s.RejectedSenders[0].From.String()
		if more := len(s.RejectedSenders) - 1; more > 0 {
			from += fmt.Sprintf(" and %d more", more)
		}
		all = append(all, page.Notice{Tone: page.Attention, Text: page.FormatCount(int(s.Refused), "line") + " were refused: no known server has the address " + from, Hint: "If these are your nodes, add their network to the setting `node-logs-from`."})
	}
	return all
}

func logsCommands(d logsData) []page.Command {
	f := d.Filter
	name := f.Node
	for _, n := range d.Nodes {
		if n.Value == f.Node && f.Node != "" {
			name = n.Name
		}
	}
	text := "text"
	if f.Regexp {
		text = "regexp"
	}
	cli, q := "log search", url.Values{}
	for _, o := range []page.Option{{Value: text, Name: f.Text}, {Value: "node", Name: name}, {Value: "service", Name: strings.ReplaceAll(f.Service, " ", "")}, {Value: "level", Name: f.Level}, {Value: "since", Name: f.From}, {Value: "until", Name: f.To}} {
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

// levelWord is what stands before a line that is no information.
func levelWord(level string) (word, class string) {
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

// logsState says what is received.
func logsState(s logs.Status) string {
	text := page.FormatCount(len(s.Nodes), "node") + ", " + page.FormatDiskSize(s.Bytes) + " of " + page.FormatDiskSize(s.MaxBytes)
	if !s.Oldest.IsZero() {
		text += ", back to " + page.FormatTimestamp(s.Oldest)
	}
	return text
}
