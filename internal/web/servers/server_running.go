package servers

import (
	"context"
	"net/http"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// runningConfig is what the node runs, compared with what the records give it.
type runningConfig struct {
	Silent page.Notice // why the node could not be asked; zero if it could
	Plan   patches.Plan
	Tries  operation.Trial      // zero: nothing that we know of
	Boots  []records.DiffLine   // from what it runs to what it boots with; none: that is the same
	Accept *manage.AcceptResult // what the settings could take of it; nil: nobody has asked
	Loses  page.Notice          // why they cannot; zero if it can
}

// compareRunning asks the node what it runs, and what it boots with. accept: what its settings could take of that, too.
func (s *Site) compareRunning(ctx context.Context, v fleet.Server, accept bool) (*runningConfig, error) {
	var runs, boots []byte
	var silent error
	if v.IsNode() {
		runs, boots, silent = s.Operations.MachineConfigs(ctx, v)
	}
	running := func(context.Context, fleet.Server) ([]byte, error) { return runs, silent }
	p, err := s.Manager.Plan(ctx, patches.Change{}, patches.PlanOptions{Servers: []string{v.ID}, Running: running})
	if err != nil {
		return &runningConfig{Silent: page.ErrorNotice(err)}, ctx.Err()
	}

	out := &runningConfig{Plan: p}
	for _, silent := range p.Unreachable {
		out.Silent = page.Notice{Tone: page.Attention, Text: "The node did not say what it runs: " + silent.Reason, Hint: silent.Hint, Remedies: silent.Ways}
	}
	if silent != nil || !v.IsNode() {
		return out, nil
	}
	d, err := s.Manager.DiffConfigs(ctx, v, runs, boots)
	if err != nil {
		return nil, err
	}
	if !d.Empty() {
		out.Boots = records.DiffLines(d)
	}
	if t, trying, err := s.Operations.ActiveTrial(ctx, v.ID); err != nil {
		return nil, err
	} else if trying {
		out.Tries = t
	}
	if accept {
		k, err := s.Manager.Accept(ctx, access.Actor(ctx), v.ID, s.Operations.SettledConfig, manage.AcceptOptions{DryRun: true})
		if out.Accept = &k; err != nil {
			out.Loses = page.ErrorNotice(err)
		}
	}
	return out, ctx.Err()
}

// same says that the node runs what the records give it.
func (c runningConfig) same() bool {
	return c.Silent.Text == "" && len(c.Plan.Groups) == 0 && len(c.Plan.Broken) == 0
}

// acceptLayers are where the patches can go, the best place first.
func acceptLayers(k manage.AcceptResult) []page.Option {
	return page.BuildOptions(nil, k.Layers, func(l manage.AcceptedLayer) page.Option {
		name := page.Capitalize(l.LayerRef.String())
		if l.Nodes > 1 {
			name += ": all " + strconv.Itoa(l.Nodes) + " nodes run the same"
		}
		return page.Option{Value: string(l.Scope), Name: name}
	})
}

// AcceptRunning takes what the node runs into the settings.
func (s *Site) AcceptRunning(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	k, err := s.Manager.Accept(ctx, access.Actor(ctx), r.PathValue("ref"), s.Operations.SettledConfig, manage.AcceptOptions{Scope: fleet.Scope(r.PostFormValue("layer"))})
	if err != nil {
		return s.RejectForm(w, r, s.ServerConfig, err)
	}
	said := "The settings said already what " + k.Server.Name + " runs"
	if len(k.Layers) > 0 {
		said = "Saved in the settings of " + k.Layers[0].LayerRef.String() + " what " + k.Server.Name + " runs"
	}
	return s.RedirectDone(w, r, "/servers/"+k.Server.ID+"/config", said)
}
