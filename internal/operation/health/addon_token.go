package health

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
)

const tokenCheck = fleet.FaultAddon + " token of Hetzner" // no add-on has this name

// checkToken tests the token that the add-ons really have: an etcd restore brings an old one back. It returns a zero fault
// if that works and is current.
func checkToken(ctx context.Context, r *operation.Runner, c fleet.Cluster, addons []fleet.Addon) (fleet.Fault, error) {
	i := slices.IndexFunc(addons, func(a fleet.Addon) bool { return a.State == fleet.AddonInstalled && a.Token != "" })
	if i < 0 {
		return fleet.Fault{}, nil
	}
	ctx, cancel := r.Prober.WithTimeout(rights.Unscoped(ctx), probe.Series)
	defer cancel()
	a := addons[i]
	account, err := r.Store.Account(ctx, a.AccountID)
	if err != nil {
		return fleet.Fault{}, err
	}
	token, err := readToken(ctx, r, c)
	if err != nil {
		return fleet.Fault{}, err
	}

	isCurrent := token == account.Token || a.IsSecondToken && token == a.Token
	if token != account.Token || account.Problem != "" { // otherwise each sync tests it
		err = tryToken(ctx, r, account, token)
	}
	fault := fleet.Fault{Check: tokenCheck, Hint: fleet.Advicef("give them the current token: %s",
		fleet.Command("addon upgrade", c.Name, a.Name, "--share-token"))}
	switch {
	case fleet.KindOf(err) == fleet.Unauthorized || token == "":
		fault.Detail.Code = fleet.TokenRejected
		fault.Reason = "Hetzner rejects the API token of the add-ons, so volumes and load balancers no longer change"
		if token == account.Token {
			fault.Hint = fleet.Advicef("give the account and the add-ons a new token: %s", fleet.Command("account rotate", account.Name))
		} else if a.IsSecondToken && isCurrent {
			fault.Hint = fleet.Advicef("give them a new token: %s",
				fleet.Command("addon upgrade", c.Name, a.Name, "--share-token", "--token-stdin"))
		}
	case err != nil || isCurrent:
		return fleet.Fault{}, err
	default:
		fault.Detail.Code = fleet.TokenOutdated
		fault.Reason = "the add-ons have an earlier Hetzner API token, and stop working when it is revoked"
	}
	return fault, nil
}

func readToken(ctx context.Context, r *operation.Runner, c fleet.Cluster) (string, error) {
	k, err := r.Kubernetes(ctx, c.ID)
	if err != nil {
		return "", err
	}
	defer k.Close()
	return k.SecretValue(ctx, addon.Namespace, addon.TokenSecret, addon.TokenKey)
}

func tryToken(ctx context.Context, r *operation.Runner, account fleet.Account, token string) error {
	account.Token = token
	driver, err := r.Drivers.New(account)
	if err != nil {
		return err
	}
	return driver.Check(ctx)
}
