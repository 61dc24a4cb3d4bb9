package servers

import (
	"context"
	"net/http"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// runningComparison compares a node's running config with the config generated from the records.
type runningComparison struct {
	QueryError  page.Notice // zero if the node responded
	Plan        patches.Plan
	Trial       operation.Trial      // zero if no trial is known
	BootDiff    []records.DiffLine   // from the running to the boot config; empty if equal
	Accept      *manage.AcceptResult // preview of importing it into the settings; nil if not requested
	AcceptError page.Notice          // why the import is impossible
}

// compareRunning fetches the node's running and boot configs and compares them. With accept, it also previews importing the
// running config into the settings.
func (s *Site) compareRunning(ctx context.Context, v fleet.Server, accept bool) (*runningComparison, error) {
	var runningConfig, bootConfig []byte
	var queryErr error
	if v.IsNode() {
		runningConfig, bootConfig, queryErr = s.Operations.MachineConfigs(ctx, v)
	}
	running := func(context.Context, fleet.Server) ([]byte, error) { return runningConfig, queryErr }
	p, err := s.Manager.Plan(ctx, patches.Change{}, patches.PlanOptions{Servers: []string{v.ID}, Running: running})
	if err != nil {
		return &runningComparison{QueryError: page.ErrorNotice(err)}, ctx.Err()
	}

	out := &runningComparison{Plan: p}
	for _, queryErr := range p.Unreachable {
		out.QueryError = page.Notice{Tone: page.Attention, Text: "Cannot read the running config: " + queryErr.Reason, Hint: queryErr.Hint, Remedies: queryErr.Remedies}
	}
	if queryErr != nil || !v.IsNode() {
		return out, nil
	}
	d, err := s.Manager.DiffConfigs(ctx, v, runningConfig, bootConfig)
	if err != nil {
		return nil, err
	}
	if !d.Empty() {
		out.BootDiff = records.DiffLines(d)
	}
	if t, inTrial, err := s.Operations.ActiveTrial(ctx, v.ID); err != nil {
		return nil, err
	} else if inTrial {
		out.Trial = t
	}
	if accept {
		accepted, err := s.Manager.Accept(ctx, access.Actor(ctx), v.ID, s.Operations.SettledConfig, manage.AcceptOptions{DryRun: true})
		if out.Accept = &accepted; err != nil {
			out.AcceptError = page.ErrorNotice(err)
		}
	}
	return out, ctx.Err()
}

// isInSync reports whether the node runs the generated config.
func (c runningComparison) isInSync() bool {
	return c.QueryError.Text == "" && len(c.Plan.Groups) == 0 && len(c.Plan.Broken) == 0
}

// acceptLayerOptions returns the layers that can receive the patches, best first.
func acceptLayerOptions(accepted manage.AcceptResult) []page.Option {
	return page.BuildOptions(nil, accepted.Layers, func(l manage.AcceptedLayer) page.Option {
		name := fleet.Capitalize(l.LayerRef.String())
		if l.Nodes > 1 {
			name += ": all " + strconv.Itoa(l.Nodes) + " nodes match"
		}
		return page.Option{Value: string(l.Scope), Name: name}
	})
}

// AcceptRunningConfig imports the node's running config into the settings.
func (s *Site) AcceptRunningConfig(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	accepted, err := s.Manager.Accept(ctx, access.Actor(ctx), r.PathValue("ref"), s.Operations.SettledConfig, manage.AcceptOptions{Scope: fleet.Scope(r.PostFormValue("layer"))})
	if err != nil {
		return s.RejectForm(w, r, s.LoadMachineConfigPage, err)
	}
	message := "The saved machine config already matches what " + accepted.Server.Name + " runs"
	if len(accepted.Layers) > 0 {
		message = "Updated " + accepted.Layers[0].LayerRef.String() + " to match what " + accepted.Server.Name + " runs"
	}
	return s.RedirectDone(w, r, "/servers/"+accepted.Server.ID+"/config", message)
}
