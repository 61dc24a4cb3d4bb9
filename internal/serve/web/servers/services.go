package servers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

const (
	servicesRefreshInterval = 3 * time.Second // while the page is open
	nodeQueryTimeout        = probe.Limit(4 * time.Second)
	logTailLines            = 200
	maxProcessRows          = 25
	kernelLog               = "kernel"
	kubeletLog              = "kubelet"
)

// servicesData is a node's live state, for the services tab and the logs page.
type servicesData struct {
	serverHeaderData
	Section    string
	LogSource  string
	Queried    bool // the node was asked; the fields below are set
	Details    client.NodeInside
	Lines      []string
	Table      detailsTable
	QueryError page.Notice // zero if the node responded
}

// detailsTable is a read-only section of the services tab.
type detailsTable struct {
	Columns []string
	Rows    [][]string
}

func nodeSections() []page.Option {
	return []page.Option{
		{Value: string(talos.PartServices), Name: "Services"},
		{Value: string(talos.PartProcesses), Name: "Processes"},
		{Value: string(talos.PartDisks), Name: "Volumes"},
		{Value: string(talos.PartNetwork), Name: "Network"},
		{Value: string(talos.PartContainers), Name: "Containers"},
		{Value: string(talos.PartSystem), Name: "System"},
		{Value: string(talos.PartEvents), Name: "Events"},
	}
}

func (d servicesData) sectionURL(section string) string { return d.href("/services?show=" + section) }

func (d servicesData) logURL(source string) string {
	return d.href("/logs?log=" + url.QueryEscape(source))
}

func (d servicesData) pageURL() string {
	if d.LogSource != "" {
		return d.logURL(d.LogSource)
	}
	return d.sectionURL(d.Section)
}

// logSources returns the logs to choose from, the most useful first.
func (d servicesData) logSources() []string {
	all := []string{kubeletLog, kernelLog}
	for _, service := range d.Details.Services {
		if service.ID != kubeletLog {
			all = append(all, service.ID)
		}
	}
	return all
}

// LoadServicesPage loads the selected section of a node's live state.
func (s *Site) LoadServicesPage(r *http.Request) (page.View, error) {
	header, err := s.loadServerHeader(r, servicesTab)
	if err != nil {
		return page.View{}, err
	}
	q := r.URL.Query()
	d := servicesData{serverHeaderData: header, Section: q.Get("show")}
	if q.Get("log") != "" || d.Section == kernelLog { // earlier releases showed live logs here
		return page.View{}, page.RedirectError{To: d.logURL(cmp.Or(q.Get("log"), kernelLog))}
	}
	if page.OptionNames(nodeSections())[d.Section] == "" {
		d.Section = string(talos.PartServices)
	}
	return s.liveView(r, d)
}

// LoadServerLogsPage loads the end of a log from the node itself, so it needs no log collection.
func (s *Site) LoadServerLogsPage(r *http.Request) (page.View, error) {
	header, err := s.loadServerHeader(r, logsTab)
	if err != nil {
		return page.View{}, err
	}
	q := r.URL.Query()
	if parseLogsFilter(q) != (logsFilter{}) || q.Has("export") { // earlier releases searched stored logs here
		q.Set("node", header.Server.ID)
		return page.View{}, page.RedirectError{To: page.WithQuery("/logs", q)}
	}
	return s.liveView(r, servicesData{
		serverHeaderData: header, Section: string(talos.PartServices), LogSource: cmp.Or(q.Get("log"), kubeletLog),
	})
}

// liveView does not make the page wait for the node: its stream asks, or a link for browsers without JavaScript.
func (s *Site) liveView(r *http.Request, d servicesData) (page.View, error) {
	ctx := r.Context()
	if d.Queried = d.Server.IsNode() && (page.IsStream(r) || page.WantsFreshQuery(r)); d.Queried {
		if err := s.queryNode(ctx, &d); err != nil {
			d.QueryError = queryErrorNotice(d.Server, err)
		}
	}

	v := d.newView()
	v.Address, v.Commands = d.pageURL(), servicesCommands(d)
	v.Body = func([]fleet.LogLine) templ.Component {
		return templ.Join(serverHeader(d.serverHeaderData), nodeDetails(d))
	}
	v.Parts, v.RefreshInterval = append(v.Parts, page.NewPart("node-details", d, nodeDetails)), servicesRefreshInterval
	return v, ctx.Err()
}

func (s *Site) queryNode(ctx context.Context, d *servicesData) (err error) {
	ctx, cancel := s.Operations.Prober.WithTimeout(ctx, nodeQueryTimeout)
	defer cancel()
	parts := []talos.Part{talos.Part(d.Section)}
	if parts[0] == talos.PartProcesses {
		parts = append(parts, talos.PartLoad)
	}
	if d.Details, err = s.Operations.NodeDetails(ctx, d.Server, parts...); err != nil {
		return err
	}
	if d.LogSource == "" {
		d.Table = newDetailsTable(talos.Part(d.Section), d.Details)
		return nil
	}

	err = s.Operations.StreamNodeLog(ctx, d.Server, d.LogSource, logTailLines, false, func(line string) error {
		d.Lines = append(d.Lines, truncateLine(line))
		return nil
	})
	if len(d.configNotices()) > 0 { // it has not started, so Talos may have no log of it
		return nil
	}
	return err
}

func queryErrorNotice(v fleet.Server, err error) page.Notice {
	if !talos.IsTransportError(err) && !errors.Is(err, context.DeadlineExceeded) {
		return page.ErrorNotice(err)
	}
	return page.Notice{
		Tone: page.Attention, Text: v.Name + " is unreachable.",
		Hint: "It may be off or rebooting. Error: " + talos.ErrorText(talos.UnwrapCallError(err)),
	}
}

// configNotices returns a notice for each service that waits for its ExtensionServiceConfig.
func (d servicesData) configNotices() (all []page.Notice) {
	for _, service := range d.Details.Services {
		isShown := d.LogSource == "" || d.LogSource == service.ID
		if !isShown || !fleet.WaitsForServiceConfig(service.State, service.Message) {
			continue
		}
		name := strings.TrimPrefix(service.ID, "ext-")
		all = append(all, page.Notice{
			Tone: page.Attention, Text: service.ID + " is waiting for an ExtensionServiceConfig named " + name + ".",
			Hint:     "Add it with the recipe, then apply the machine config. No reboot is needed.",
			Remedies: []fleet.Remedy{fleet.ServiceConfigCommand(d.Row.Cluster, name), fleet.Command("server apply", d.Server.Ref())},
		})
	}
	return all
}

func servicesCommands(d servicesData) []page.Command {
	name, id := page.ShellQuote(d.Server.Ref()), d.Server.ID
	if d.LogSource != "" {
		return []page.Command{{Label: "Follow this log", CLI: "node logs " + name + " " + page.ShellQuote(d.LogSource) + " --follow", API: "GET /api/v1/nodes/" + id + "/log?source=" + url.QueryEscape(d.LogSource)}}
	}
	command := d.Section
	if d.Section == string(talos.PartProcesses) {
		command = "top"
	}
	return []page.Command{{Label: "Show this table", CLI: "node " + command + " " + name, API: "GET /api/v1/nodes/" + id + "?show=" + d.Section}}
}

// ControlService starts, stops or restarts a service on the node.
func (s *Site) ControlService(w http.ResponseWriter, r *http.Request) error {
	ctx, id, action := r.Context(), r.FormValue("service"), r.FormValue("do") // the button of a cause has them in its address
	v, err := s.Store.Server(ctx, r.PathValue("ref"))
	if err == nil && !slices.Contains([]string{talos.StartService, talos.StopService, talos.RestartService}, action) {
		err = fleet.Errorf(fleet.Invalid, "unknown service action %s", action)
	}
	if err == nil {
		err = s.Operations.ControlService(ctx, access.Actor(ctx), v, id, action)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadServicesPage, err)
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID+"/services", fmt.Sprintf("Requested a %s of %s", action, id))
}

// newDetailsTable formats the queried section. Services have their own table.
func newDetailsTable(section talos.Part, details client.NodeInside) (t detailsTable) {
	add := func(cells ...string) { t.Rows = append(t.Rows, cells) }
	switch section {
	case talos.PartProcesses:
		t.Columns = []string{"Process", "CPU", "CPU time", "Memory", "PID"}
		for _, p := range details.Processes[:min(maxProcessRows, len(details.Processes))] {
			add(cmp.Or(p.Arguments, p.Command), fmt.Sprintf("%.1f %%", p.Busy), page.FormatDuration(time.Duration(p.Seconds*float64(time.Second))), fleet.FormatBinaryBytes(p.Memory), fmt.Sprint(p.PID))
		}
	case talos.PartDisks:
		t.Columns = []string{"Volume", "Location", "Size", "Used", "State"}
		for _, v := range details.Volumes {
			used, state := "", cmp.Or(v.Problem, v.Phase)
			if v.Used > 0 && v.Size > 0 {
				used = fmt.Sprintf("%d %%", v.Used*100/v.Size)
			}
			if v.Encrypted {
				state += ", encrypted"
			}
			add(v.Name, strings.TrimSpace(v.At+" "+v.Mounted), fleet.FormatBytes(v.Size), used, state)
		}
		for _, d := range details.Disks {
			add(strings.TrimSpace("Disk "+d.Model), "/dev/"+d.Name, fleet.FormatBytes(d.Size), "", strings.TrimSpace(d.Transport+" "+d.Serial))
		}
	case talos.PartNetwork:
		t.Columns = []string{"Interface", "State", "Addresses", "MAC", "MTU"}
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
	case talos.PartContainers:
		t.Columns = []string{"Container", "Pod", "State", "Image"}
		for _, c := range details.Containers {
			pod := c.Pod
			if c.System {
				pod = "none (Talos service)"
			}
			add(c.Name, pod, c.State, c.Image)
		}
	case talos.PartSystem:
		t.Columns = []string{"Name", "Kind", "Version"}
		for _, e := range details.Extensions {
			add(e.Name, "extension", e.Version)
		}
		for _, a := range details.Arguments {
			add(a, "kernel argument", "")
		}
		for _, m := range details.Modules {
			add(m, "kernel module", "")
		}
	case talos.PartEvents:
		t.Columns = []string{"Event", "Subject"}
		for _, e := range slices.Backward(details.Events) {
			add(e.Text, e.Kind)
		}
	}
	return t
}
