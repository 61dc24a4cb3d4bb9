package servers

import (
	"context"
	"net/http"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// serverTab is one of the pages of a server.
type serverTab struct{ Name, Path string }

func serverTabs() []serverTab {
	return []serverTab{{"Overview", ""}, {"Machine config", "/config"}, {"Inside", "/inside"}, {"Operations", "/operations"}, {"Logs", "/logs"}, {"Events", "/events"}}
}

// serverTop is what all pages of a server begin with.
type serverTop struct {
	Server fleet.Server
	Row    records.ServerRow
	Tab    serverTab
}

func (t serverTop) href(path string) string { return "/servers/" + t.Server.ID + path }

// view begins the view of the page.
func (t serverTop) view() page.View {
	v := page.View{Title: t.Server.Name, Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: t.href(t.Tab.Path), ReloadOn: page.MatchTables("servers", "clusters")}
	if t.Tab.Path != "" {
		v.Title, v.Crumbs = t.Tab.Name, append(v.Crumbs, page.Crumb{Name: t.Server.Name, Href: t.href("")})
	}
	return v
}

func (t serverTop) part() page.Part {
	s := t.Server
	return page.Part{ID: "server-head", Key: page.HashKey([]any{t.Row, t.Tab, s.MissingAt, s.Cancelled, s.Locked, s.Status}), Component: serverHead(t)}
}

// serverTop reads what a page of a server begins with.
func (s *Site) serverTop(ctx context.Context, ref, path string) (t serverTop, err error) {
	for _, tab := range serverTabs() {
		if tab.Path == path {
			t.Tab = tab
		}
	}
	if t.Server, err = s.Store.Server(ctx, ref); err != nil {
		return t, err
	}
	clusters, err := s.ClusterNames(ctx)
	if err != nil {
		return t, err
	}
	standing, err := s.LoadStanding(ctx)
	if err != nil {
		return t, err
	}
	t.Row = records.ServerRows([]fleet.Server{t.Server}, clusters, standing)[0]
	return t, nil
}

// serverData is the first page of one server.
type serverData struct {
	Server     fleet.Server
	Patch      string // its own, without secrets
	Talos      string // that its node runs, and is to run; "" if that is not known
	Row        records.ServerRow
	Account    string
	Config     string // name of the one that is in effect
	Active     *fleet.Operation
	Latest     *fleet.Operation  // with its steps; active or not
	Ways       progress.Recovery // of it, if it stopped
	Clusters   []page.Option
	Configs    []page.Option
	Schematics []page.Option
	VSwitches  []page.Option // it can be in; none for cloud servers
	Free       []page.Option // servers that can take its place
	Changes    []fleet.Event // what was found changed in the machine, newest first
	BadUUID    string        // why its UUID will not do, "" if it will or is not known yet
	Forecast   install.DiskForecast
	Trial      *records.DryRunResult // what a form that was only tried would do
	Tries      *operation.Trial      // machine config that its node runs for a while
}

// inRescue says whether the last operation left the server in the rescue system.
func (d serverData) inRescue() bool { return d.Latest != nil && verb.LeftInRescue(*d.Latest) }

func (d serverData) busy() bool { return d.Active != nil }

// latestFirst says whether the newest operation is what somebody comes for: it is under way, or stopped.
func (d serverData) latestFirst() bool {
	return d.busy() || d.Latest != nil && d.Latest.State == fleet.Failed
}

// run is where the newest operation stands.
func (d serverData) run() progress.RunData {
	run := progress.NewRunData(*d.Latest)
	run.Recovery = d.Ways
	return run
}

// blank says that the disk is known to hold nothing.
func (d serverData) blank() bool {
	disk, known := d.disk()
	return known && len(disk.Contents) == 0
}

// disk is the one that an install will write, where that is certain.
func (d serverData) disk() (fleet.Disk, bool) {
	disk, err := fleet.ChooseDisk(d.Server.Name, d.Server.Assignment.InstallDisk, d.Server.Facts.Disks)
	return disk, err == nil
}

// Server is the first page of one server.
func (s *Site) Server(r *http.Request) (page.View, error) {
	if page.IsPreview(r) && records.IsDryRun(r) {
		return s.triedServer(r)
	}
	return s.serverWith(r, nil)
}

// serverWith is the first page of one server, with what a form that was only tried would do.
func (s *Site) serverWith(r *http.Request, tried *records.DryRunResult) (page.View, error) {
	ctx := r.Context()
	d, err := s.serverData(ctx, r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	if d.Forecast, err = s.Operations.ForecastDisks(ctx, d.Server); err != nil {
		return page.View{}, err
	}
	d.Trial = tried
	if trial, trying, err := s.Operations.ActiveTrial(ctx, d.Server.ID); err != nil {
		return page.View{}, err
	} else if trying {
		d.Tries = &trial
	}
	top := serverTop{Server: d.Server, Row: d.Row, Tab: serverTabs()[0]}
	v := top.view()
	v.Body = func(lines []fleet.LogLine) templ.Component { return serverPage(top, d, lines) }
	v.Parts, v.ReloadOn = serverPageParts(top, d), page.MatchTables("servers", "clusters", "configs", "schematics", "settings")
	v.Commands = serverCommands(d)
	if len(d.Server.Facts.Disks) > 0 {
		v.Sheet = func() (page.Sheet, error) { return diskSheet(d.Server), nil }
	}
	if d.Latest != nil {
		v.LogOperation, v.RenderLogLine = d.Latest.ID, progress.LogLine
	}
	return v, nil
}

func (s *Site) serverData(ctx context.Context, ref string) (d serverData, err error) {
	if d.Server, err = s.Store.Server(ctx, ref); err != nil {
		return d, err
	}
	d.Server.SeenAt, d.Server.Facts = d.Server.SeenAt.UTC(), d.Server.CurrentFacts()
	own, err := s.Store.Layer(ctx, fleet.ScopeServer, d.Server.ID)
	if err != nil {
		return d, err
	}

	if _, err := s.Manager.Redact(ctx, &own.Contents); err != nil {
		return d, err
	}
	d.Patch = own.PatchText(fleet.PatchOwn)
	if d.Server.IsNode() {
		c, err := s.Store.Cluster(ctx, d.Server.Assignment.ClusterID)
		if err != nil {
			return d, err
		}
		d.Talos = fleet.FormatVersions(c.NodeTalosVersions(&d.Server))
	}
	if err := s.latestOperation(ctx, &d); err != nil {
		return d, err
	}

	changed := store.EventFilter{Verb: "server.changed", Subject: "server", TargetID: d.Server.ID, Limit: page.HistoryLength}
	if d.Changes, err = s.Store.Events(ctx, changed); err != nil {
		return d, err
	}
	account, err := s.Store.Account(ctx, d.Server.AccountID)
	if err != nil && fleet.KindOf(err) != fleet.NotFound {
		return d, err
	}

	d.Account = account.Name
	if err := s.serverChoices(ctx, &d); err != nil {
		return d, err
	}
	standing, err := s.LoadStanding(ctx)
	if err != nil {
		return d, err
	}

	d.Row = records.ServerRows([]fleet.Server{d.Server}, page.OptionNames(d.Clusters), standing)[0]
	if facts := d.Server.Facts; !facts.At.IsZero() {
		if err := fleet.CheckUUID(d.Server.Name, d.Server.NodeUUID()); err != nil {
			d.BadUUID = err.Error()
		}
	}
	return d, nil
}

// serverChoices reads what the forms of a server offer.
func (s *Site) serverChoices(ctx context.Context, d *serverData) (err error) {
	if d.Free, err = s.freeServers(ctx, d.Server); err != nil {
		return err
	}
	if d.Clusters, err = s.ClusterOptions(ctx); err != nil {
		return err
	}
	if d.Configs, err = s.ConfigOptions(ctx, page.Option{Value: "", Name: "The cluster’s"}); err != nil {
		return err
	}

	d.Config = page.OptionNames(d.Configs[1:])[d.Server.Assignment.ConfigID]
	if d.Schematics, err = s.SchematicOptions(ctx, page.Option{Value: "", Name: "The cluster’s"}); err != nil {
		return err
	}
	if d.Server.Provider != fleet.HetznerRobot {
		return nil
	}

	all, err := s.Store.VSwitches(ctx, d.Server.AccountID)
	if err != nil || len(all) == 0 {
		return err
	}
	d.VSwitches = []page.Option{{Value: "", Name: "None"}}

	for _, v := range all {
		if v.MissingAt.IsZero() || v.ID == d.Server.VSwitchID {
			d.VSwitches = append(d.VSwitches, page.Option{Value: v.ID, Name: vswitchTitle(v)})
		}
	}
	return nil
}

// latestOperation reads the newest operation on the server, all of it.
func (s *Site) latestOperation(ctx context.Context, d *serverData) error {
	all, err := s.Store.Operations(ctx, store.OperationFilter{ServerID: d.Server.ID, Limit: 1})
	if err != nil || len(all) == 0 {
		return err
	}
	latest, err := s.Store.Operation(ctx, all[0].ID)
	if err != nil {
		return err
	}
	d.Latest = &latest
	if !latest.State.IsFinal() {
		d.Active = &latest
	}
	d.Ways, err = s.ops.LoadRecovery(ctx, latest, "/servers/"+d.Server.ID)
	return err
}

func serverPageParts(top serverTop, d serverData) []page.Part {
	v := d.Server
	return append(latestParts(d), []page.Part{
		top.part(),
		{ID: "server-tries", Key: page.HashKey(d.Tries), Component: serverTries(d)},
		{ID: "server-facts", Key: page.HashKey([]any{v, d.Account, d.Config, d.Row.Cluster, d.BadUUID, d.Changes, d.VSwitches}), Component: serverFacts(d)},
		{ID: "server-disks", Key: page.HashKey([]any{v.Facts, v.Assignment, v.Installed, d.Forecast}), Component: serverDisks(d)},
		{ID: "server-actions", Key: page.HashKey([]any{v.State, v.Name, v.MissingAt, v.Assignment, v.Facts, v.UUIDOverride, v.LastNodeUUID, v.VSwitchID, v.ProviderID, v.HostKey, d.busy(), d.Clusters, d.Configs, d.Schematics, d.VSwitches, d.Forecast}), Component: serverActions(d)},
	}...)
}

// latestParts are the newest operation: all of it when another one begins, else its steps.
func latestParts(d serverData) []page.Part {
	if d.Latest == nil {
		return []page.Part{{ID: "server-latest", Key: "none", Component: serverLatest(d, nil)}}
	}
	return []page.Part{
		{ID: "server-latest", Key: d.Latest.ID, HasLog: true, Component: serverLatest(d, nil)},
		{ID: "operation-steps", Key: d.run().Key(), ParentID: "server-latest", Component: progress.RunSteps(d.run())},
	}
}
