package servers

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// overviewData is the view model of a server's overview tab.
type overviewData struct {
	serverHeaderData
	Talos             string // running and wanted version; "" if unknown
	Usage             page.UsageHistory
	Pods              fleet.NodePods
	Account           string
	Config, Schematic string // names of the server's own; "" for the cluster's
	VSwitch           string
	Latest            *fleet.Operation  // with steps; may be finished
	Recovery          progress.Recovery // set if Latest stopped
	Changes           []records.HistoryEntry
	HardwareChanges   []fleet.Event    // newest first
	UUIDProblem       string           // why the UUID is unusable; "" if fine or unknown
	ConfigTrial       *operation.Trial // a config that the node runs temporarily
	AskedForConfig    time.Time        // zero unless it asks for a machine config, and no operation works on it
}

// LoadServerPage loads a server's overview tab.
func (s *Site) LoadServerPage(r *http.Request) (page.View, error) {
	header, err := s.loadServerHeader(r, overviewTab)
	if err != nil {
		return page.View{}, err
	}
	d := overviewData{serverHeaderData: header}
	d.Usage = page.UsageHistory{Path: d.href(""), Range: page.UsageRangeOf(r), Network: true, Disabled: s.Store.SamplingDisabled()}
	for _, load := range []func(context.Context, *overviewData) error{
		s.loadFacts, s.loadRecordNames, s.loadLatestOperation, s.loadRecentChanges, s.loadConfigRequest, s.loadUsage,
	} {
		if err := load(r.Context(), &d); err != nil {
			return page.View{}, err
		}
	}

	strip, openDay, err := s.LoadStripPart(r, d.stripSubject())
	if err != nil {
		return page.View{}, err
	}

	extensions, err := s.ServerExtensionsPart(r.Context(), d.Server, d.Row.Cluster, d.Actions)
	if err != nil {
		return page.View{}, err
	}

	v := d.newView()
	v.Address = d.Usage.Address(v.Address + openDay)
	v.Body = func(lines []fleet.LogLine) templ.Component { return overviewPage(d, strip, extensions, lines) }
	v.Parts, v.ReloadOn = append(append(v.Parts, strip, extensions), d.parts()...), reloadOn("configs", "schematics", "settings", "events", "hours")
	v.Sheet = func() (page.Sheet, error) { return diskSheet(d.Server), nil } // earlier releases exported the disks from this address
	v.Commands = []page.Command{showCommand(d.Server)}
	if d.Latest != nil {
		v.LogOperation, v.RenderLogLine = d.Latest.ID, progress.LogLine
	}
	return v, nil
}

func (s *Site) loadFacts(ctx context.Context, d *overviewData) error {
	d.Server.SeenAt, d.Server.Facts = d.Server.SeenAt.UTC(), d.Server.CurrentFacts()
	if err := fleet.CheckUUID(d.Server.Ref(), d.Server.NodeUUID()); err != nil && !d.Server.Facts.At.IsZero() {
		d.UUIDProblem = err.Error()
	}
	if !d.Server.IsNode() {
		return nil
	}
	c, err := s.Store.Cluster(ctx, d.Server.Assignment.ClusterID)
	d.Talos = fleet.FormatVersions(c.NodeTalosVersions(&d.Server))
	return err
}

// loadRecordNames loads the names of the records that the server refers to.
func (s *Site) loadRecordNames(ctx context.Context, d *overviewData) error {
	account, err := s.Store.Account(ctx, d.Server.AccountID)
	if err != nil && fleet.KindOf(err) != fleet.NotFound {
		return err
	}
	configs, err := s.ConfigOptions(ctx)
	if err != nil {
		return err
	}
	schematics, err := s.SchematicOptions(ctx)
	if err != nil {
		return err
	}
	vswitches, err := s.vswitchOptions(ctx, d.Server)

	a := d.Server.Assignment
	d.Account, d.Config, d.Schematic = account.Name, page.OptionNames(configs)[a.ConfigID], page.OptionNames(schematics)[a.SchematicID]
	d.VSwitch = page.OptionNames(vswitches)[d.Server.VSwitchID]
	return err
}

// loadLatestOperation loads the server's newest operation with its steps.
func (s *Site) loadLatestOperation(ctx context.Context, d *overviewData) error {
	all, err := s.Store.Operations(ctx, store.OperationFilter{ServerID: d.Server.ID, Limit: 1})
	if err != nil || len(all) == 0 {
		return err
	}
	latest, err := s.Store.Operation(ctx, all[0].ID)
	if err != nil {
		return err
	}
	d.Latest = &latest
	d.Recovery, err = s.ops.LoadRecovery(ctx, latest, d.href(""))
	return err
}

func (s *Site) loadRecentChanges(ctx context.Context, d *overviewData) (err error) {
	if d.Changes, err = s.LoadHistory(ctx, records.HistoryFilter{ServerID: d.Server.ID, Limit: records.RecentChanges}); err != nil {
		return err
	}
	f := store.EventFilter{Verb: "server.changed", Subject: "server", TargetID: d.Server.ID, Limit: page.HistoryLength}
	if d.HardwareChanges, err = s.Store.Events(ctx, f); err != nil {
		return err
	}
	trial, active, err := s.Operations.ActiveTrial(ctx, d.Server.ID)
	if active {
		d.ConfigTrial = &trial
	}
	return err
}

func (s *Site) loadConfigRequest(ctx context.Context, d *overviewData) (err error) {
	if d.Latest == nil || d.Latest.State.IsFinal() {
		d.AskedForConfig, err = s.Store.UnansweredConfigRequest(ctx, d.Server, s.Manager.Now())
	}
	return err
}

func (d overviewData) configRequestNotice() page.Notice {
	advice := d.Server.ConfigRequestAdvice()
	return page.Notice{Tone: page.Attention, Text: d.Server.Name + " is requesting a machine config, but is not receiving one.", Hint: advice.Text, Remedies: advice.Remedies}
}

// showsOperationFirst reports whether the latest operation belongs at the top, because it is running or failed.
func (d overviewData) showsOperationFirst() bool {
	return d.Latest != nil && (!d.Latest.State.IsFinal() || d.Latest.State == fleet.Failed)
}

// offersReboot reports whether the page has the reboot card. A node that is not Ready has a cause with a better remedy.
func (d overviewData) offersReboot() bool {
	return d.Code == condition.Ready && d.action("server reboot").Href != ""
}

func (d overviewData) latestRun() progress.RunData {
	run := progress.NewRunData(*d.Latest)
	run.Recovery = d.Recovery
	return run
}

func (d overviewData) stripSubject() records.StripSubject {
	subject := records.StripSubject{ClusterID: d.Row.ClusterID, ServerID: d.Server.ID, URL: d.href(""), HistoryURL: d.href("/history")}
	if d.Server.IsNode() {
		subject.Since = cmp.Or(d.Server.Installed.At, d.Server.CreatedAt)
	}
	return subject
}

func (d overviewData) changesPart() page.Part {
	return records.ChangesPart(d.Changes, d.href("/events"))
}

func (d overviewData) parts() []page.Part {
	facts := []any{d.Server, d.Cost, d.Actions, d.Talos, d.Account, d.Config, d.Schematic, d.VSwitch, d.Row.Cluster, d.HardwareChanges}
	return append(d.latestOperationParts(),
		page.Part{ID: "server-asks", Key: page.HashKey([]any{d.AskedForConfig, d.configRequestNotice()}), Component: configRequestBox(d)},
		page.Part{ID: "server-trial", Key: page.HashKey(d.ConfigTrial), Component: configTrialNotice(d)},
		page.Part{ID: "server-facts", Key: page.HashKey(facts), Component: serverFacts(d)},
		page.Part{ID: "server-reboot", Key: page.HashKey([]any{d.offersReboot(), d.Server.Name}), Component: rebootCard(d)},
		page.Part{ID: "server-usage", Key: page.HashKey([]any{d.Server.IsNode(), d.Usage, d.Pods}), Component: nodeUsage(d)},
		d.changesPart(),
	)
}

// latestOperationParts returns the live parts of the newest operation. A new operation replaces the whole card; otherwise only
// the steps update.
func (d overviewData) latestOperationParts() []page.Part {
	if d.Latest == nil {
		return []page.Part{{ID: "server-latest", Key: "none", Component: latestOperationCard(d, nil)}}
	}
	return []page.Part{
		{ID: "server-latest", Key: d.Latest.ID, HasLog: true, Component: latestOperationCard(d, nil)},
		{ID: "operation-steps", Key: d.latestRun().Key(), ParentID: "server-latest", Component: progress.RunSteps(d.latestRun())},
	}
}
