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

type serverTab struct{ Name, Path string }

func serverTabs() []serverTab {
	return []serverTab{{"Overview", ""}, {"Machine config", "/config"}, {"Inside", "/inside"}, {"Operations", "/operations"}, {"Logs", "/logs"}, {"Events", "/events"}}
}

// serverHeaderData holds the data that all pages of a server show at the top.
type serverHeaderData struct {
	Server fleet.Server
	Row    records.ServerRow
	Tab    serverTab
}

func (d serverHeaderData) href(path string) string { return "/servers/" + d.Server.ID + path }

// newView returns a view with the title, breadcrumbs and address set.
func (d serverHeaderData) newView() page.View {
	v := page.View{Title: d.Server.Name, Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: d.href(d.Tab.Path), ReloadOn: page.MatchTables("servers", "clusters")}
	if d.Tab.Path != "" {
		v.Title, v.Crumbs = d.Tab.Name, append(v.Crumbs, page.Crumb{Name: d.Server.Name, Href: d.href("")})
	}
	return v
}

func (d serverHeaderData) livePart() page.Part {
	s := d.Server
	return page.Part{ID: "server-head", Key: page.HashKey([]any{d.Row, d.Tab, s.MissingAt, s.Cancelled, s.Locked, s.Status}), Component: serverHeader(d)}
}

func (s *Site) loadServerHeader(ctx context.Context, ref, path string) (header serverHeaderData, err error) {
	for _, tab := range serverTabs() {
		if tab.Path == path {
			header.Tab = tab
		}
	}
	if header.Server, err = s.Store.Server(ctx, ref); err != nil {
		return header, err
	}
	clusters, err := s.ClusterNames(ctx)
	if err != nil {
		return header, err
	}
	standing, err := s.LoadStanding(ctx)
	if err != nil {
		return header, err
	}
	header.Row = records.ServerRows([]fleet.Server{header.Server}, clusters, standing)[0]
	return header, nil
}

// serverData is the view model of a server's overview tab.
type serverData struct {
	Server          fleet.Server
	Patch           string // the server's own patch, redacted
	Talos           string // running and wanted version; "" if unknown
	Row             records.ServerRow
	Account         string
	Config          string // name of the effective config
	Active          *fleet.Operation
	Latest          *fleet.Operation  // with steps; may be finished
	Recovery        progress.Recovery // set if Latest stopped
	Clusters        []page.Option
	Configs         []page.Option
	Schematics      []page.Option
	VSwitches       []page.Option // empty for cloud servers
	Replacements    []page.Option // free servers that can replace this node
	HardwareChanges []fleet.Event // newest first
	UUIDProblem     string        // why the UUID is unusable; "" if fine or unknown
	DiskForecast    install.DiskForecast
	DryRun          *records.DryRunResult // set if a form was only previewed
	ConfigTrial     *operation.Trial      // a config that the node runs temporarily
}

// inRescue reports whether the last operation left the server in the rescue system.
func (d serverData) inRescue() bool { return d.Latest != nil && verb.LeftInRescue(*d.Latest) }

func (d serverData) isBusy() bool { return d.Active != nil }

// showsOperationFirst reports whether the latest operation belongs at the top, because it is running or failed.
func (d serverData) showsOperationFirst() bool {
	return d.isBusy() || d.Latest != nil && d.Latest.State == fleet.Failed
}

func (d serverData) latestRun() progress.RunData {
	run := progress.NewRunData(*d.Latest)
	run.Recovery = d.Recovery
	return run
}

// isInstallDiskBlank reports whether the install disk is known to be empty.
func (d serverData) isInstallDiskBlank() bool {
	disk, known := d.installDisk()
	return known && len(disk.Contents) == 0
}

// installDisk returns the disk that an install will write, if that is certain.
func (d serverData) installDisk() (fleet.Disk, bool) {
	disk, err := fleet.ChooseDisk(d.Server.Name, d.Server.Assignment.InstallDisk, d.Server.Facts.Disks)
	return disk, err == nil
}

// LoadServerPage loads a server's overview tab.
func (s *Site) LoadServerPage(r *http.Request) (page.View, error) {
	if page.IsPreview(r) && records.IsDryRun(r) {
		return s.loadDryRunPage(r)
	}
	return s.loadOverview(r, nil)
}

// loadOverview loads a server's overview tab, with an optional dry-run result.
func (s *Site) loadOverview(r *http.Request, dryRun *records.DryRunResult) (page.View, error) {
	ctx := r.Context()
	d, err := s.loadServerData(ctx, r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	if d.DiskForecast, err = s.Operations.ForecastDisks(ctx, d.Server); err != nil {
		return page.View{}, err
	}
	d.DryRun = dryRun
	if trial, inTrial, err := s.Operations.ActiveTrial(ctx, d.Server.ID); err != nil {
		return page.View{}, err
	} else if inTrial {
		d.ConfigTrial = &trial
	}
	header := serverHeaderData{Server: d.Server, Row: d.Row, Tab: serverTabs()[0]}
	v := header.newView()
	v.Body = func(lines []fleet.LogLine) templ.Component { return serverPage(header, d, lines) }
	v.Parts, v.ReloadOn = serverPageParts(header, d), page.MatchTables("servers", "clusters", "configs", "schematics", "settings")
	v.Commands = serverCommands(d)
	if len(d.Server.Facts.Disks) > 0 {
		v.Sheet = func() (page.Sheet, error) { return diskSheet(d.Server), nil }
	}
	if d.Latest != nil {
		v.LogOperation, v.RenderLogLine = d.Latest.ID, progress.LogLine
	}
	return v, nil
}

func (s *Site) loadServerData(ctx context.Context, ref string) (d serverData, err error) {
	if d.Server, err = s.Store.Server(ctx, ref); err != nil {
		return d, err
	}
	d.Server.SeenAt, d.Server.Facts = d.Server.SeenAt.UTC(), d.Server.CurrentFacts()
	own, err := s.Store.Layer(ctx, fleet.ScopeServer, d.Server.ID)
	if err != nil {
		return d, err
	}

	if _, err := s.Manager.RedactContents(ctx, &own.Contents); err != nil {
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
	if err := s.loadLatestOperation(ctx, &d); err != nil {
		return d, err
	}

	changed := store.EventFilter{Verb: "server.changed", Subject: "server", TargetID: d.Server.ID, Limit: page.HistoryLength}
	if d.HardwareChanges, err = s.Store.Events(ctx, changed); err != nil {
		return d, err
	}
	account, err := s.Store.Account(ctx, d.Server.AccountID)
	if err != nil && fleet.KindOf(err) != fleet.NotFound {
		return d, err
	}

	d.Account = account.Name
	if err := s.loadFormOptions(ctx, &d); err != nil {
		return d, err
	}
	standing, err := s.LoadStanding(ctx)
	if err != nil {
		return d, err
	}

	d.Row = records.ServerRows([]fleet.Server{d.Server}, page.OptionNames(d.Clusters), standing)[0]
	if facts := d.Server.Facts; !facts.At.IsZero() {
		if err := fleet.CheckUUID(d.Server.Name, d.Server.NodeUUID()); err != nil {
			d.UUIDProblem = err.Error()
		}
	}
	return d, nil
}

func (s *Site) loadFormOptions(ctx context.Context, d *serverData) (err error) {
	if d.Replacements, err = s.replacementOptions(ctx, d.Server); err != nil {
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

// loadLatestOperation loads the server's newest operation with its steps.
func (s *Site) loadLatestOperation(ctx context.Context, d *serverData) error {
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
	d.Recovery, err = s.ops.LoadRecovery(ctx, latest, "/servers/"+d.Server.ID)
	return err
}

func serverPageParts(header serverHeaderData, d serverData) []page.Part {
	v := d.Server
	return append(latestOperationParts(d), []page.Part{
		header.livePart(),
		{ID: "server-tries", Key: page.HashKey(d.ConfigTrial), Component: configTrialNotice(d)},
		{ID: "server-facts", Key: page.HashKey([]any{v, d.Account, d.Config, d.Row.Cluster, d.UUIDProblem, d.HardwareChanges, d.VSwitches}), Component: serverFacts(d)},
		{ID: "server-disks", Key: page.HashKey([]any{v.Facts, v.Assignment, v.Installed, d.DiskForecast}), Component: serverDisks(d)},
		{ID: "server-actions", Key: page.HashKey([]any{v.State, v.Name, v.MissingAt, v.Assignment, v.Facts, v.UUIDOverride, v.LastNodeUUID, v.VSwitchID, v.ProviderID, v.HostKey, d.isBusy(), d.Clusters, d.Configs, d.Schematics, d.VSwitches, d.DiskForecast}), Component: serverActions(d)},
	}...)
}

// latestOperationParts returns the live parts of the newest operation. A new operation replaces the whole card; otherwise only the steps update.
func latestOperationParts(d serverData) []page.Part {
	if d.Latest == nil {
		return []page.Part{{ID: "server-latest", Key: "none", Component: latestOperationCard(d, nil)}}
	}
	return []page.Part{
		{ID: "server-latest", Key: d.Latest.ID, HasLog: true, Component: latestOperationCard(d, nil)},
		{ID: "operation-steps", Key: d.latestRun().Key(), ParentID: "server-latest", Component: progress.RunSteps(d.latestRun())},
	}
}
