package app

import "context"

// loops returns the background work by name. Each function runs until its context ends, or it has nothing left to do.
func (a *App) loops() map[string]func(context.Context) {
	return map[string]func(context.Context){
		"reconcile":            a.Reconciler.Run,
		"re-encrypt secrets":   a.resealIfNeeded,
		"render configs":       a.Boot.RunPrerenderer,
		"image cache":          a.Images.Run,
		"audit log":            a.Audit.Run,
		"installer cache":      a.Operations.Installers.Run,
		"database backups":     a.runBackups,
		"restore tests":        a.RestoreTests.Run,
		"database checkpoints": a.Store.RunCheckpoints,
		"database marker":      a.runMarkerUpdates,
		"record panics":        a.recordPanics,
	}
}

// recordPanics counts each recovered panic, and stores it for the alert.
func (a *App) recordPanics(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case component := <-a.panics.Components:
			a.telemetry.Panics.Inc()
			if err := a.Manager.RecordPanic(ctx, component); err != nil {
				a.log.Warn("cannot store the alert for a panic", "error", err)
			}
			a.Operations.NotifySoon()
		}
	}
}
