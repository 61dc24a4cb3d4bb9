package servers

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

const (
	insideRefreshInterval = 3 * time.Second // while the page is open
	nodeQueryTimeout      = 4 * time.Second
	logTailLines          = 200
	cpuHistoryLength      = 60
	maxProcessRows        = 25
)

// insideData is a node's live state, for the Inside tab.
type insideData struct {
	serverHeaderData
	Section    string
	LogSource  string
	Details    talos.Details
	Lines      []string
	Table      detailsTable
	QueryError page.Notice // zero if the node responded
	CPUPoints  string      // SVG points of the CPU chart
}

// detailsTable is a read-only section of the Inside tab.
type detailsTable struct {
	Columns []string
	Rows    [][]string
}

func insideSections() []page.Option {
	return []page.Option{
		{Value: string(talos.PartServices), Name: "Services"},
		{Value: string(talos.PartProcesses), Name: "Programs"},
		{Value: string(talos.PartDisks), Name: "Disks"},
		{Value: string(talos.PartNetwork), Name: "Network"},
		{Value: string(talos.PartContainers), Name: "Containers"},
		{Value: string(talos.PartSystem), Name: "System"},
		{Value: string(talos.PartEvents), Name: "Events"},
		{Value: "kernel", Name: "Kernel log"},
	}
}

func (d insideData) sectionURL(section string) templ.SafeURL {
	return templ.SafeURL(d.href("/inside?show=" + section))
}

func (d insideData) logURL(source string) templ.SafeURL {
	return templ.SafeURL(d.href("/inside?log=" + url.QueryEscape(source)))
}

// LoadInsidePage queries a node for its load and the selected section or log.
func (s *Site) LoadInsidePage(r *http.Request) (page.View, error) {
	ctx, q := r.Context(), r.URL.Query()
	header, err := s.loadServerHeader(ctx, r.PathValue("ref"), "/inside")
	if err != nil {
		return page.View{}, err
	}
	d := insideData{serverHeaderData: header, Section: cmp.Or(q.Get("show"), string(talos.PartServices)), LogSource: q.Get("log")}
	if d.Section == "kernel" {
		d.LogSource = "kernel"
	}
	parts := []talos.Part{talos.PartLoad}
	if d.LogSource == "" {
		if !slices.ContainsFunc(insideSections(), func(o page.Option) bool { return o.Value == d.Section }) {
			d.Section = string(talos.PartServices)
		}
		parts = append(parts, talos.Part(d.Section))
	}
	queryCtx, cancel := context.WithTimeout(ctx, nodeQueryTimeout)
	defer cancel()
	if d.Details, err = s.Operations.NodeDetails(queryCtx, header.Server, parts...); err == nil && d.LogSource != "" {
		err = s.loadLogTail(queryCtx, &d)
	}
	if ctx.Err() != nil {
		return page.View{}, ctx.Err()
	}
	if err != nil {
		d.QueryError = page.ErrorNotice(err)
	}
	if d.Details.Load != nil {
		d.CPUPoints = s.cpu.recordSample(header.Server.ID, d.Details.Load.Busy)
	}
	d.Table = newDetailsTable(d.Details)

	v := header.newView()
	if d.LogSource != "" {
		v.Address += "?log=" + url.QueryEscape(d.LogSource)
	} else {
		v.Address += "?show=" + d.Section
	}
	v.Body = func([]fleet.LogLine) templ.Component { return insidePage(d) }
	v.Parts, v.RefreshInterval = []page.Part{header.livePart(), {ID: "inside", Key: page.HashKey(d), Component: insideCard(d)}}, insideRefreshInterval
	v.Commands = insideCommands(d)
	return v, nil
}

func (s *Site) loadLogTail(ctx context.Context, d *insideData) error {
	return s.Operations.StreamNodeLog(ctx, d.Server, d.LogSource, logTailLines, false, func(line string) error {
		d.Lines = append(d.Lines, line)
		return nil
	})
}

func insideCommands(d insideData) []page.Command {
	name, id := page.ShellQuote(d.Server.Name), d.Server.ID
	if d.LogSource != "" {
		return []page.Command{{Label: "Follow this log", CLI: "node logs " + name + " " + page.ShellQuote(d.LogSource) + " --follow", API: "GET /api/v1/nodes/" + id + "/log?source=" + url.QueryEscape(d.LogSource)}}
	}
	command := d.Section
	if d.Section == string(talos.PartProcesses) {
		command = "top"
	}
	return []page.Command{{Label: "Show the same", CLI: "node " + command + " " + name, API: "GET /api/v1/nodes/" + id + "?show=" + d.Section}}
}

// ControlService starts, stops or restarts a service on the node.
func (s *Site) ControlService(w http.ResponseWriter, r *http.Request) error {
	ctx, id, action := r.Context(), r.PostFormValue("service"), r.PostFormValue("do")
	v, err := s.Store.Server(ctx, r.PathValue("ref"))
	if err == nil && !slices.Contains([]string{talos.StartService, talos.StopService, talos.RestartService}, action) {
		err = fleet.Errorf(fleet.Invalid, "nobody can %s a service", action)
	}
	if err == nil {
		err = s.Operations.ControlService(ctx, access.Actor(ctx), v, id, action)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadInsidePage, err)
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID+"/inside", fmt.Sprintf("Talos was told to %s %s", action, id))
}

// cpuHistories holds the recent CPU usage of the nodes whose pages are open.
type cpuHistories struct {
	mu  sync.Mutex
	all map[string]*cpuHistory
}

type cpuHistory struct {
	last   time.Time
	values []float64
}

// recordSample records a sample and returns the chart's SVG points for a 60 by 100 box.
func (c *cpuHistories) recordSample(id string, value float64) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.all == nil {
		c.all = map[string]*cpuHistory{}
	}
	for other, history := range c.all { // evict nodes whose pages were closed
		if now.Sub(history.last) > 10*insideRefreshInterval {
			delete(c.all, other)
		}
	}
	history := c.all[id]
	if history == nil {
		history = &cpuHistory{}
		c.all[id] = history
	}
	if now.Sub(history.last) > insideRefreshInterval/2 {
		history.values, history.last = append(history.values, value), now
		history.values = history.values[max(0, len(history.values)-cpuHistoryLength):]
	}
	var points []string
	for i, v := range history.values {
		points = append(points, fmt.Sprintf("%d,%.1f", cpuHistoryLength-len(history.values)+i+1, 100-min(v, 100)))
	}
	return strings.Join(points, " ")
}

// newDetailsTable formats the queried section. Services have their own table.
func newDetailsTable(details talos.Details) (t detailsTable) {
	add := func(cells ...string) { t.Rows = append(t.Rows, cells) }
	switch {
	case details.Processes != nil:
		t.Columns = []string{"Program", "Busy", "Time", "Memory", "PID"}
		for _, p := range details.Processes[:min(maxProcessRows, len(details.Processes))] {
			add(cmp.Or(p.Arguments, p.Command), fmt.Sprintf("%.1f %%", p.Busy), page.FormatDuration(time.Duration(p.Seconds*float64(time.Second))), page.FormatMemorySize(int64(p.Memory)), fmt.Sprint(p.PID)) //nolint:gosec // bytes of memory
		}
	case details.Disks != nil:
		t.Columns = []string{"Volume", "Where", "Size", "Used", "State"}
		for _, v := range details.Volumes {
			used, state := "", cmp.Or(v.Problem, v.Phase)
			if v.Used > 0 && v.Size > 0 {
				used = fmt.Sprintf("%d %%", v.Used*100/v.Size)
			}
			if v.Encrypted {
				state += ", encrypted"
			}
			add(v.Name, strings.TrimSpace(v.At+" "+v.Mounted), page.FormatDiskSize(int64(v.Size)), used, state) //nolint:gosec // bytes of a disk
		}
		for _, d := range details.Disks {
			add(strings.TrimSpace("Disk "+d.Model), "/dev/"+d.Name, page.FormatDiskSize(int64(d.Size)), "", strings.TrimSpace(d.Transport+" "+d.Serial)) //nolint:gosec // bytes of a disk
		}
	case details.Links != nil:
		t.Columns = []string{"Link", "State", "Addresses", "MAC", "MTU"}
		for _, l := range details.Links {
			state := "down"
			if l.Up {
				state = "up"
			}
			if l.Megabits > 0 {
				state += fmt.Sprintf(", %d Mbit/s", l.Megabits)
			}
			add(l.Name, state, strings.Join(l.Addresses, ", "), l.MAC, fmt.Sprint(l.MTU))
		}
		for _, p := range details.Peers {
			add("KubeSpan to "+p.Name, p.State, p.Endpoint, "", "")
		}
	case details.Containers != nil:
		t.Columns = []string{"Container", "Pod", "State", "Image"}
		for _, c := range details.Containers {
			pod := c.Pod
			if c.System {
				pod = "none: a service of Talos"
			}
			add(c.Name, pod, c.State, c.Image)
		}
	case details.KernelArgs != nil:
		t.Columns = []string{"Name", "Kind", "Version"}
		for _, e := range details.Extensions {
			add(e.Name, "extension", e.Version)
		}
		for _, a := range details.KernelArgs {
			add(a, "kernel argument", "")
		}
		for _, m := range details.Modules {
			add(m, "kernel module", "")
		}
	case details.Events != nil:
		t.Columns = []string{"Event", "About"}
		for _, e := range slices.Backward(details.Events) {
			add(e.Text, e.Kind)
		}
	}
	return t
}
