package operation

import (
	"context"
	"fmt"
	"regexp"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// credentials matches the password in a URL or an image reference, but not the tag before a digest.
var credentials = regexp.MustCompile(`^(\w+://)?[^/@]*:[^/@]*@`)

// AuditRequested records the request of a new operation, with its options. The store records its outcome.
func (r *Runner) AuditRequested(ctx context.Context, op fleet.Operation, text string) error {
	values, err := InputOf[map[string]any](rights.Unscoped(ctx), r, op.ID)
	if err != nil {
		return err
	}
	options := map[string]string{}
	for name, value := range values {
		options[name] = credentials.ReplaceAllString(fmt.Sprint(value), "${1}(hidden)@")
	}
	for _, o := range verb.ByKind(op.Kind).OptionList() {
		if o.FromFile && options[o.Name] != "" { // a patch may hold secrets
			options[o.Name] = "(hidden)"
		}
	}
	return r.Store.AuditRequested(ctx, op, options, text)
}
