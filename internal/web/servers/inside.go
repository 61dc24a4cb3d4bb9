package servers

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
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
	Show       string // the selected section
	Source     string // the selected log
	Inside     talos.Details
	Lines      []string
	Table      insideTable
	QueryError page.Notice // zero if the node responded
	CPUPoints  string      // SVG points of the CPU chart
}

// insideTable is a read-only section.
type insideTable struct {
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

func (d insideData) sectionURL(show string) templ.SafeURL {
	return templ.SafeURL(d.href("/inside?show=" + show))
}

func (d insideData) logURL(source string) templ.SafeURL {
	return templ.SafeURL(d.href("/inside?log=" + templ.EscapeString(source)))
}

// LoadInsidePage queries a node for its load and the selected section or log.
func (s *Site) LoadInsidePage(r *http.Request) (page.View, error) {
	ctx, q := r.Context(), r.URL.Query()
	top, err := s.loadServerHeader(ctx, r.PathValue("ref"), "/inside")
	if err != nil {
		return page.View{}, err
	}
	d := insideData{serverHeaderData: top, Show: cmp.Or(q.Get("show"), string(talos.PartServices)), Source: q.Get("log")}
	if d.Show == "kernel" {
		d.Source = "kernel"
	}
	parts := []talos.Part{talos.PartLoad}
	if d.Source == "" {
		if !slices.ContainsFunc(insideSections(), func(o page.Option) bool { return o.Value == d.Show }) {
			d.Show = string(talos.PartServices)
		}
		parts = append(parts, talos.Part(d.Show))
	}
	queryCtx, cancel := context.WithTimeout(ctx, nodeQueryTimeout)
	defer cancel()
	if d.Inside, err = s.Operations.NodeDetails(queryCtx, top.Server, parts...); err == nil && d.Source != "" {
		err = s.loadLogTail(queryCtx, &d)
	}
	if ctx.Err() != nil {
		return page.View{}, ctx.Err()
	}
	if err != nil {
		d.QueryError = page.ErrorNotice(err)
	}
	if d.Inside.Load != nil {
		d.CPUPoints = s.cpu.add(top.Server.ID, d.Inside.Load.Busy)
	}
	d.Table = newInsideTable(d.Inside)

	v := top.newView()
	if d.Source != "" {
		v.Address += "?log=" + templ.EscapeString(d.Source)
	} else {
		v.Address += "?show=" + d.Show
	}
	v.Body = func([]fleet.LogLine) templ.Component { return insidePage(d) }
	v.Parts, v.RefreshInterval = []page.Part{top.livePart(), {ID: "inside", Key: page.HashKey(d), Component: insideCard(d)}}, insideRefreshInterval
	v.Commands = insideCommands(d)
	return v, nil
}

func (s *Site) loadLogTail(ctx context.Context, d *insideData) error {
	return s.Operations.StreamNodeLog(ctx, d.Server, d.Source, logTailLines, false, func(line string) error {
		d.Lines = append(d.Lines, line)
		return nil
	})
}

func insideCommands(d insideData) []page.Command {
	name, id := page.ShellQuote(d.Server.Name), d.Server.ID
	if d.Source != "" {
		return []page.Command{{Label: "Follow this log", CLI: "node logs " + name + " " + page.ShellQuote(d.Source) + " --follow", API: "GET /api/v1/nodes/" + id + "/log?source=" + templ.EscapeString(d.Source)}}
	}
	command := d.Show
	if d.Show == string(talos.PartProcesses) {
		command = "top"
	}
	return []page.Command{{Label: "Show the same", CLI: "node " + command + " " + name, API: "GET /api/v1/nodes/" + id + "?show=" + d.Show}}
}

// ControlService starts, stops or restarts a service on the node.
func (s *Site) ControlService(w http.ResponseWriter, r *http.Request) error {
	ctx, id, do := r.Context(), r.PostFormValue("service"), r.PostFormValue("do")
	v, err := s.Store.Server(ctx, r.PathValue("ref"))
	if err == nil && !slices.Contains([]string{talos.StartService, talos.StopService, talos.RestartService}, do) {
		err = fleet.Errorf(fleet.Invalid, "nobody can %s a service", do)
	}
	if err == nil {
		err = s.Operations.ControlService(ctx, access.Actor(ctx), v, id, do)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadInsidePage, err)
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID+"/inside", fmt.Sprintf("Talos was told to %s %s", do, id))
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

// add records a sample and returns the chart's SVG points for a 60 by 100 box.
func (c *cpuHistories) add(id string, value float64) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.all == nil {
		c.all = map[string]*cpuHistory{}
	}
	for other, x := range c.all { // evict nodes whose pages were closed
		if now.Sub(x.last) > 10*insideRefreshInterval {
			delete(c.all, other)
		}
	}
	x := c.all[id]
	if x == nil {
		x = &cpuHistory{}
		c.all[id] = x
	}
	if now.Sub(x.last) > insideRefreshInterval/2 {
		x.values, x.last = append(x.values, value), now
		x.values = x.values[max(0, len(x.values)-cpuHistoryLength):]
	}
	var points []string
	for i, v := range x.values {
		points = append(points, fmt.Sprintf("%d,%.1f", cpuHistoryLength-len(x.values)+i+1, 100-min(v, 100)))
	}
	return strings.Join(points, " ")
}

// newInsideTable formats the queried section. Services have their own table.
func newInsideTable(in talos.Details) (t insideTable) {
	add := func(cells ...string) { t.Rows = append(t.Rows, cells) }
	switch {
	case in.Processes != nil:
		t.Columns = []string{"Program", "Busy", "Time", "Memory", "PID"}
		for _, p := range in.Processes[:min(maxProcessRows, len(in.Processes))] {
			add(cmp.Or(p.Arguments, p.Command), fmt.Sprintf("%.1f %%", p.Busy), page.FormatDuration(time.Duration(p.Seconds*float64(time.Second))), page.FormatMemorySize(int64(p.Memory)), fmt.Sprint(p.PID)) //nolint:gosec // bytes of memory
		}
	case in.Disks != nil:
		t.Columns = []string{"Volume", "Where", "Size", "Used", "State"}
		for _, v := range in.Volumes {
			used, state := "", cmp.Or(v.Problem, v.Phase)
			if v.Used > 0 && v.Size > 0 {
				used = fmt.Sprintf("%d %%", v.Used*100/v.Size)
			}
			if v.Encrypted {
				state += ", encrypted"
			}
			add(v.Name, strings.TrimSpace(v.At+" "+v.Mounted), page.FormatDiskSize(int64(v.Size)), used, state) //nolint:gosec // bytes of a disk
		}
		for _, d := range in.Disks {
			add(strings.TrimSpace("Disk "+d.Model), "/dev/"+d.Name, page.FormatDiskSize(int64(d.Size)), "", strings.TrimSpace(d.Transport+" "+d.Serial)) //nolint:gosec // bytes of a disk
		}
	case in.Links != nil:
		t.Columns = []string{"Link", "State", "Addresses", "MAC", "MTU"}
		for _, l := range in.Links {
			state := "down"
			if l.Up {
				state = "up"
			}
			if l.Megabits > 0 {
				state += fmt.Sprintf(", %d Mbit/s", l.Megabits)
			}
			add(l.Name, state, strings.Join(l.Addresses, ", "), l.MAC, fmt.Sprint(l.MTU))
		}
		for _, p := range in.Peers {
			add("KubeSpan to "+p.Name, p.State, p.Endpoint, "", "")
		}
	case in.Containers != nil:
		t.Columns = []string{"Container", "Pod", "State", "Image"}
		for _, c := range in.Containers {
			pod := c.Pod
			if c.System {
				pod = "none: a service of Talos"
			}
			add(c.Name, pod, c.State, c.Image)
		}
	case in.KernelArgs != nil:
		t.Columns = []string{"Name", "Kind", "Version"}
		for _, e := range in.Extensions {
			add(e.Name, "extension", e.Version)
		}
		for _, a := range in.KernelArgs {
			add(a, "kernel argument", "")
		}
		for _, m := range in.Modules {
			add(m, "kernel module", "")
		}
	case in.Events != nil:
		t.Columns = []string{"Event", "About"}
		for _, e := range slices.Backward(in.Events) {
			add(e.Text, e.Kind)
		}
	}
	return t
}
