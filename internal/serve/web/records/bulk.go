package records

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// BulkResult is the outcome of an action on several servers.
type BulkResult struct {
	RowErrors map[string]page.Notice // by server
	Err       error                  // nil if no server was rejected
	Done      []fleet.Server
}

// ForEachServer calls do for each server and collects the errors.
func (s *Site) ForEachServer(r *http.Request, refs []string, do func(fleet.Server) error) BulkResult {
	out := BulkResult{RowErrors: map[string]page.Notice{}}
	var problems []error
	var names []string
	_, lookupErr := s.ServersByRef(r.Context(), refs) // an unknown ref may be a typo, so start nothing
	for _, ref := range refs {
		v, err := s.Store.Server(r.Context(), ref)
		if err == nil && lookupErr != nil {
			continue
		}
		if err == nil {
			err = do(v)
		}
		if err == nil {
			out.Done = append(out.Done, v)
			continue
		}
		out.RowErrors[cmp.Or(v.ID, ref)] = page.ErrorNotice(err)
		problems, names = append(problems, err), append(names, cmp.Or(v.Name, ref))
	}

	if len(problems) == 0 {
		out.Err = lookupErr
		return out
	}

	combined := fleet.Errorf(fleet.KindOf(problems[0]), "%s", strings.ReplaceAll(errors.Join(problems...).Error(), "\n", "; ")).WithHint("%s", fleet.AdviceOf(problems[0]))
	if len(out.Done) > 0 {
		combined.Text = strconv.Itoa(len(out.Done)) + " of " + fleet.FormatCount(len(refs), "server") + " accepted; " + strings.Join(names, " and ") + " refused: " + combined.Text
	}
	out.Err = combined
	return out
}

// ServersByRef returns the given servers, sorted by name. Refs may also be names; those cost a query each and come last.
func (s *Site) ServersByRef(ctx context.Context, refs []string) ([]fleet.Server, error) {
	all, err := s.Store.Servers(ctx, store.ServerFilter{IDs: refs, IncludeMissing: true, WithoutFacts: true})
	if err != nil || len(all) == len(refs) {
		return all, err
	}
	byID := map[string]bool{}
	for _, v := range all {
		byID[v.ID] = true
	}
	for _, ref := range refs {
		if byID[ref] {
			continue
		}
		v, err := s.Store.Server(ctx, ref)
		if err != nil {
			return nil, err
		}
		if !byID[v.ID] {
			byID[v.ID] = true
			all = append(all, v)
		}
	}
	return all, nil
}
