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

// ApplyMany asks before nodes get the machine config of their settings, with what that does to each of them.
func (s *Site) ApplyMany(r *http.Request) (page.View, error) {
	d := manyData{Path: "/apply", Title: "Apply the settings"}
	ids, err := s.chosenOrAll(r)
	if err != nil {
		return page.View{}, err
	}
	said := s.foretold(r.Context(), ids[:min(len(ids), bulkShown)])
	err = s.many(r, &d, func(v fleet.Server, row *manyRow) {
		row.Becomes = "Gets the settings"
		switch f, asked := said[v.ID]; {
		case !v.IsNode():
			row.Problem = "It runs as no node. An install gives it the settings"
		case !asked:
		case f.Problem != nil:
			row.Problem = page.Capitalize(f.Problem.Error())
		case f.Question.Text == "":
			row.Problem = page.Capitalize(f.Question.Title)
		default:
			row.Loss = strings.TrimSpace(strings.TrimPrefix(f.Question.Text, f.Question.Title))
		}
	})
	return s.manyView(r, d, applyManyPage, page.Command{Label: "Apply the settings to nodes", CLI: "server apply SERVER SERVER", API: "POST /api/v1/servers/SERVER/apply {}"}), err
}

// foretold says what an apply would do to nodes, some of which are asked at once.
func (s *Site) foretold(ctx context.Context, ids []string) map[string]operation.DryRunResult {
	const atOnce = 16
	all, turns := map[string]operation.DryRunResult{}, make(chan struct{}, atOnce)
	var mu sync.Mutex
	var wait sync.WaitGroup
	for _, id := range ids {
		turns <- struct{}{}
		wait.Go(func() {
			defer func() { <-turns }()
			f, err := s.Operations.DryRun(ctx, verb.Apply.Kind, id, nil)
			if err != nil {
				f.Problem = err
			}
			mu.Lock()
			defer mu.Unlock()
			all[id] = f
		})
	}
	wait.Wait()
	return all
}

// DoApplyMany gives the chosen nodes the machine config of their settings.
func (s *Site) DoApplyMany(w http.ResponseWriter, r *http.Request) error {
	options, err := json.Marshal(map[string]any{"yes": true, "mode": r.PostFormValue("mode")})
	if err != nil {
		return err
	}
	return s.forMany(w, r, s.ApplyMany, "/operations?state=active", "Applying the settings to ", func(actor, id string) error {
		_, err := s.Operations.Start(r.Context(), actor, verb.Apply.Kind, id, options)
		return err
	})
}

// applyModes are when the settings take effect.
func applyModes() []page.Option {
	return []page.Option{
		{Value: verb.ApplyAuto, Name: "Now"},
		{Value: verb.ApplyNoReboot, Name: "Now, without a reboot"},
		{Value: verb.ApplyStaged, Name: "With the next reboot"},
	}
}
