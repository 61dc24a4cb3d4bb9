package install

import (
	"context"
	"errors"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// StartResult is the result of InstallAll for one server.
type StartResult struct {
	Server    fleet.Server
	Operation fleet.Operation // set if Err is nil
	Err       error
}

// InstallAll calls Install for each server, in order. An unknown name may be a typo, so nothing is started then. A refused
// server does not affect the others.
func (o *Operations) InstallAll(ctx context.Context, actor string, refs []string, options Options) ([]StartResult, error) {
	var all []StartResult
	var unknown []error
	for _, ref := range refs {
		s, err := o.Store.Server(ctx, ref)
		switch {
		case err != nil:
			unknown = append(unknown, err)
		case !slices.ContainsFunc(all, func(result StartResult) bool { return result.Server.ID == s.ID }):
			all = append(all, StartResult{Server: s})
		}
	}
	if len(unknown) > 0 {
		return nil, errors.Join(unknown...)
	}
	for i, result := range all {
		all[i].Operation, all[i].Err = o.Install(ctx, actor, result.Server.ID, options)
	}
	return all, nil
}
