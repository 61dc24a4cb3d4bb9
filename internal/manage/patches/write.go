package patches

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
)

// PendingWrite is a change that has passed its checks and is ready to write.
type PendingWrite struct {
	Action string // for errors: "change cluster prod"
	Write  func(*store.Edit) error
}

// CheckAndWrite checks a change of the records that machine configs depend on, and writes it in one transaction. check may run more than
// once, each time on the current records.
func (ls *Layers) CheckAndWrite(ctx context.Context, check func(t *Trial) (*PendingWrite, error)) error {
	return ls.save(ctx, func(snap *snapshot) (*PendingWrite, error) { return check(ls.newTrial(snap, "this change")) })
}

// WithTrial runs check on a trial of the current records, and writes nothing.
func (ls *Layers) WithTrial(ctx context.Context, check func(t *Trial) error) error {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return err
	}
	return check(ls.newTrial(snap, "this change"))
}

// save checks a change and writes it in one transaction. If the records changed in between, it checks again. Within one process,
// changes are serialized, but the search for the cause of a rejection runs outside the lock. Its result is cached for the next
// round.
func (ls *Layers) save(ctx context.Context, check func(snap *snapshot) (*PendingWrite, error)) error {
	const rounds = 8
	for range rounds {
		snap, err := ls.saveUnderLock(ctx, check)
		if !errors.Is(err, machineconfig.ErrNotDiagnosed) {
			return err
		}
		if _, err := check(snap); err != nil {
			return err
		}
	}
	return store.ErrStale
}

// saveUnderLock saves the change unless that needs a search. In that case it returns machineconfig.ErrNotDiagnosed and the
// snapshot it used.
func (ls *Layers) saveUnderLock(ctx context.Context, check func(snap *snapshot) (*PendingWrite, error)) (*snapshot, error) {
	ls.saveMu.Lock()
	defer ls.saveMu.Unlock()
	const attempts = 8
	err := ctx.Err() // the caller may have canceled
	if err != nil {
		return nil, err
	}

	for range attempts {
		snap, version, e := ls.Renderer.currentSnapshot(ctx)
		if e != nil {
			return nil, e
		}
		quick := *snap
		quick.quick = true
		change, e := check(&quick)
		if e != nil {
			return snap, e
		}
		if err = ls.Store.Edit(ctx, change.Action, &version, change.Write); !errors.Is(err, store.ErrStale) {
			return nil, err
		}
	}

	return nil, err
}

// Records returns the records before the change.
func (t *Trial) Records() *store.Records { return t.before.Records }

// StageCluster stages a new cluster record, and returns the affected servers. subject describes the change in errors, such as
// "this change of cluster prod".
func (t *Trial) StageCluster(ctx context.Context, c fleet.Cluster, subject string) ([]*fleet.Server, error) {
	t.subject, t.noDraft = subject, true
	err := t.stageClusterChange(ctx, c)
	if err == nil {
		err = t.addAffectedServers(ctx)
	}
	return t.serversAfter(), err
}
