package patches

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Checked is a change that was checked: how to write it.
type Checked struct {
	Doing string // for errors: "change cluster prod"
	Write func(*store.Edit) error
}

// Write checks and writes a change of records that machine configs are made of, in one transaction. check may run more than once: on
// the records as they are then.
func (ls *Layers) Write(ctx context.Context, check func(t *Trial) (*Checked, error)) error {
	return ls.save(ctx, func(now *snapshot) (*Checked, error) { return check(ls.try(now, "this change")) })
}

// Try checks a change of the records as they are now. Nothing is written.
func (ls *Layers) Try(ctx context.Context, check func(t *Trial) error) error {
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return err
	}
	return check(ls.try(now, "this change"))
}

// save checks and writes a change in one transaction, on the records as they were when it was checked: if they were
// changed meanwhile, it is checked again. In one program, changes come one after the other; but while it is searched for what is to
// blame for a refusal, the others go on. What was found is kept, so that the next round knows it.
func (ls *Layers) save(ctx context.Context, check func(now *snapshot) (*Checked, error)) error {
	const rounds = 8
	for range rounds {
		now, err := ls.saveInHurry(ctx, check)
		if !errors.Is(err, machineconfig.ErrNotDiagnosed) {
			return err
		}
		if _, err := check(now); err != nil {
			return err
		}
	}
	return store.ErrStale
}

// saveInHurry saves unless that needs a search: then machineconfig.ErrUnexplained, and on which records.
func (ls *Layers) saveInHurry(ctx context.Context, check func(now *snapshot) (*Checked, error)) (*snapshot, error) {
	ls.saving.Lock()
	defer ls.saving.Unlock()
	const attempts = 8
	err := ctx.Err() // the caller may be gone
	if err != nil {
		return nil, err
	}

	for range attempts {
		now, version, e := ls.Renderer.now(ctx)
		if e != nil {
			return nil, e
		}
		quick := *now
		quick.inHurry = true
		change, e := check(&quick)
		if e != nil {
			return now, e
		}
		if err = ls.Store.Edit(ctx, change.Doing, &version, change.Write); !errors.Is(err, store.ErrStale) {
			return nil, err
		}
	}

	return nil, err
}

// Records are what was there before the change.
func (t *Trial) Records() *store.Records { return t.before.Records }

// SetCluster changes the record of a cluster. what says so in errors: "this change of cluster prod". It gives the servers whose machine
// configs are made of it.
func (t *Trial) SetCluster(ctx context.Context, c fleet.Cluster, what string) ([]*fleet.Server, error) {
	t.what, t.final = what, true
	err := t.changeCluster(ctx, c)
	if err == nil {
		err = t.touch(ctx)
	}
	return t.wouldBe(), err
}
