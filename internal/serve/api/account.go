package api

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *api) listAccounts(ctx context.Context, _ *empty) (*body[client.List[client.Account]], error) {
	all, err := a.store.Accounts(ctx)
	if err != nil {
		return nil, err
	}
	list := client.List[client.Account]{Items: []client.Account{}}
	for _, v := range all {
		account, err := a.toAccount(ctx, v)
		if err != nil {
			return nil, err
		}
		list.Items = append(list.Items, account)
	}
	return respond(list, nil)
}

// toAccount converts an account, omitting its credentials.
func (a *api) toAccount(ctx context.Context, v fleet.Account) (client.Account, error) {
	n, err := a.store.CountServers(ctx, store.ServerFilter{AccountID: v.ID})
	out := client.Account{Servers: n, CreatedAt: v.CreatedAt, CheckedAt: v.CheckedAt, SyncedAt: v.SyncedAt}
	field.Copy(&out, v)
	return out, err
}

func (a *api) addAccount(ctx context.Context, in *body[client.NewAccount]) (*body[client.Account], error) {
	v, err := a.Manager.AddAccount(ctx, access.Actor(ctx), in.Body)
	if err != nil {
		return nil, err
	}
	return respond(a.toAccount(ctx, v))
}

func (a *api) showAccount(ctx context.Context, in *ByRef) (*body[client.Account], error) {
	v, err := a.store.Account(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	return respond(a.toAccount(ctx, v))
}

func (a *api) removeAccount(ctx context.Context, in *ByRef) (*empty, error) {
	return nil, a.Manager.RemoveAccount(ctx, access.Actor(ctx), in.Ref)
}

func (a *api) checkAccount(ctx context.Context, in *ByRef) (*body[client.Account], error) {
	v, err := a.Manager.CheckAccount(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	return respond(a.toAccount(ctx, v))
}

// rotateCredentials keeps the account's user unless the request names another.
func (a *api) rotateCredentials(ctx context.Context, in *struct {
	ByRef
	Body client.Credentials
},
) (*body[client.Account], error) {
	v, err := a.store.Account(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	in.Body.User = cmp.Or(in.Body.User, v.User)
	old := v
	if v, err = a.Manager.RotateCredentials(ctx, access.Actor(ctx), v.ID, in.Body); err != nil {
		return nil, err
	}
	out, err := a.toAccount(ctx, v)
	if out.SameCredentials = v.HasSecretOf(old); err == nil {
		out.OldTokenHolders, err = manage.OldTokenHolders(ctx, a.store, v)
	}
	return respond(out, err)
}

func (a *api) listBudgets(ctx context.Context, in *ByRef) (*body[client.List[client.Budget]], error) {
	v, err := a.store.Account(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	all, err := a.Manager.Budgets(ctx, v.ID)
	return respond(toList(all, func(b manage.Budget) client.Budget {
		return client.Budget{
			Account: client.Ref{ID: v.ID, Name: v.Name}, Group: b.Group, What: b.Description, Calls: b.Limit.Calls, WindowSeconds: int(b.Limit.Window.Seconds()),
			Left: b.Remaining(), Evenly: b.Limit.Refill, BackAt: b.RefilledAt,
		}
	}), err)
}

func (a *api) syncAccount(ctx context.Context, in *ByRef) (*body[client.Synced], error) {
	v, err := a.store.Account(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	result, err := a.Reconciler.Sync(ctx, v.ID)
	a.Manager.RefreshBills(ctx, v.ID)
	return respond(toSynced(v, result), err)
}

func (a *api) syncServers(ctx context.Context, _ *empty) (*body[client.List[client.Synced]], error) {
	all, err := a.store.Accounts(ctx)
	if err != nil {
		return nil, err
	}
	out := make([]client.Synced, len(all))
	for i, account := range a.Reconciler.SyncAccounts(ctx, all) {
		out[i] = toSynced(all[i], account.Result)
		if account.Err != nil {
			out[i].Error = &newErrorResponse(account.Err).Body
		}
	}
	a.Manager.RefreshBills(ctx)
	return respond(client.List[client.Synced]{Items: out}, ctx.Err())
}

func toSynced(v fleet.Account, s store.SyncResult) client.Synced {
	return client.Synced{
		Account: client.Ref{ID: v.ID, Name: v.Name}, Added: serverNames(s.Added), Changed: serverNames(s.Changed),
		Back: serverNames(s.Returned), Missing: serverNames(s.Missing),
	}
}

func serverNames(all []fleet.Server) []string {
	var out []string
	for _, s := range all {
		out = append(out, s.Name)
	}
	return out
}

func (a *api) findAccounts(ctx context.Context, in *body[client.Credentials]) (*body[client.List[client.Ref]], error) {
	found, err := a.Manager.FindAccounts(ctx, in.Body)
	return respond(toList(found, func(v fleet.Account) client.Ref { return client.Ref{ID: v.ID, Name: v.Name} }), err)
}
