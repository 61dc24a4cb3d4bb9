package cloud

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
)

// Operations extends the shared Runner with the operations of this package.
type Operations struct {
	*operation.Runner
	Manager *manage.Manager

	clusters *cluster.Operations
	installs Installs
}

// New registers this package's operations with the runner.
func New(runner *operation.Runner, m *manage.Manager, clusters *cluster.Operations, installs Installs) *Operations {
	o := &Operations{Runner: runner, Manager: m, clusters: clusters, installs: installs}
	runner.Register(o.orderDefinition(), o.loadBalanceDefinition())
	return o
}

// Account returns the Cloud project with this name or ID. For "" it returns the only one.
func (o *Operations) Account(ctx context.Context, ref string) (fleet.Account, error) {
	if ref != "" {
		a, err := o.Store.Account(ctx, ref)
		if err == nil && a.Provider != fleet.HetznerCloud {
			return a, fleet.Errorf(fleet.Invalid, "account %s is not a Cloud project", a.Name).WithHint("the manager only creates Cloud servers; order others from their provider")
		}
		return a, err
	}

	all, err := o.Store.Accounts(ctx)
	if err != nil {
		return fleet.Account{}, err
	}
	all = slices.DeleteFunc(all, func(a fleet.Account) bool { return a.Provider != fleet.HetznerCloud })
	switch len(all) {
	case 0:
		return fleet.Account{}, fleet.Errorf(fleet.Invalid, "no account is a Cloud project").WithHint("add one with its API token first")
	case 1:
		return all[0], nil
	}
	names := lists.Map(all, func(a fleet.Account) string { return a.Name })
	return fleet.Account{}, fleet.Errorf(fleet.Invalid, "there are several Cloud projects: %s", fleet.JoinTruncated(names, 5)).
		WithHint("specify one: --account %s", names[0]).WithSuggestedField("account")
}
