package servers

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// LoadBulkApplyPage asks for confirmation before the saved settings are applied to nodes, and shows the effect on each.
func (s *Site) LoadBulkApplyPage(r *http.Request) (page.View, error) {
	d := bulkData{Path: "/apply", Title: "Apply the settings"}
	ids, err := s.selectedServerIDs(r)
	if err != nil {
		return page.View{}, err
	}
	forecasts := s.previewApplies(r.Context(), ids[:min(len(ids), maxBulkRows)])
	err = s.loadBulkRows(r, &d, func(v fleet.Server, row *bulkRow) {
		row.Outcome = "Gets the settings"
		switch f, queried := forecasts[v.ID]; {
		case !v.IsNode():
			row.Problem = "It runs as no node. An install gives it the settings"
		case !queried:
		case f.Problem != nil:
			row.Problem = page.Capitalize(f.Problem.Error())
		case f.Question.Text == "":
			row.Problem = page.Capitalize(f.Question.Title)
		default:
			row.Loss = strings.TrimSpace(strings.TrimPrefix(f.Question.Text, f.Question.Title))
		}
	})
	return s.bulkView(r, d, bulkApplyPage, page.Command{Label: "Apply the settings to nodes", CLI: "server apply SERVER SERVER", API: "POST /api/v1/servers/SERVER/apply {}"}), err
}

// previewApplies predicts the effect of an apply on each node, querying several in parallel.
func (s *Site) previewApplies(ctx context.Context, ids []string) map[string]operation.DryRunResult {
	const maxParallel = 16
	all, sem := map[string]operation.DryRunResult{}, make(chan struct{}, maxParallel)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, id := range ids {
		sem <- struct{}{}
		wg.Go(func() {
			defer func() { <-sem }()
			f, err := s.Operations.DryRun(ctx, verb.Apply.Kind, id, nil)
			if err != nil {
				f.Problem = err
			}
			mu.Lock()
			defer mu.Unlock()
			all[id] = f
		})
	}
	wg.Wait()
	return all
}

// BulkApply applies the saved settings to the selected nodes.
func (s *Site) BulkApply(w http.ResponseWriter, r *http.Request) error {
	options, err := json.Marshal(map[string]any{"yes": true, "mode": r.PostFormValue("mode")})
	if err != nil {
		return err
	}
	return s.runBulk(w, r, s.LoadBulkApplyPage, "/operations?state=active", "Applying the settings to ", func(actor, id string) error {
		_, err := s.Operations.Start(r.Context(), actor, verb.Apply.Kind, id, options)
		return err
	})
}

func applyModeOptions() []page.Option {
	return []page.Option{
		{Value: verb.ApplyAuto, Name: "Now"},
		{Value: verb.ApplyNoReboot, Name: "Now, without a reboot"},
		{Value: verb.ApplyStaged, Name: "With the next reboot"},
	}
}
