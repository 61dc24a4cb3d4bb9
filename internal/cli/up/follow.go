package up

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

const (
	healthPollInterval = 2 * time.Second
	healthTimeout      = 10 * time.Minute // after the last install
)

// awaitCluster follows the installs to their end, waits until the cluster is healthy, and returns its last health.
func (u *upRun) awaitCluster(ctx context.Context, installs []progress.Operation) (h client.ClusterHealth, err error) {
	if u.flags.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, u.flags.Timeout,
			fleet.Errorf(fleet.Unavailable, "cluster %s is not ready after %s", u.cluster.Name, u.flags.Timeout).WithHint("the work continues; %s", u.continueHint()))
		defer cancel()
	}

	if err = u.retryFailedAddons(ctx); err == nil { // first, because installs may wait for the CNI
		err = u.followInstalls(ctx, installs)
	}
	if err == nil {
		err = u.finishFailedOrder(ctx)
	}
	if err == nil {
		h, err = u.awaitHealth(ctx)
	}
	select {
	case <-u.Interrupted:
		u.Notef("the work continues; %s", u.continueHint())
	default:
	}
	return h, err
}

// awaitHealth waits only shortly after an install, also one of an earlier run. Later, a problem will not pass by itself.
func (u *upRun) awaitHealth(ctx context.Context) (h client.ClusterHealth, err error) {
	last, err := u.lastJoinTime(ctx)
	if err != nil {
		return h, err
	}
	if u.retriedAddonsAt.After(last) {
		last = u.retriedAddonsAt
	}

	noted := false
	err = wait.Until(ctx, "cluster "+u.cluster.Name+" to be healthy", healthPollInterval, func(ctx context.Context) (bool, error) {
		h, err = u.readHealth(ctx)
		givesUp := slices.ContainsFunc(u.addons, isFailedAddon) || u.Now().Sub(last) > healthTimeout
		if err != nil || isComplete(h) || givesUp {
			return true, err
		}
		if !noted {
			u.NoteWrapped("Waiting until the cluster is healthy: " + healthProblems(h)[0])
		}
		noted = true
		return false, nil
	})
	return h, err
}

// lastJoinTime returns when the cluster's last install succeeded, or a server last began to join.
func (u *upRun) lastJoinTime(ctx context.Context) (time.Time, error) {
	installs, err := u.client.Operations(ctx, client.OperationFilter{Cluster: u.cluster.ID, Kind: verb.Install.Kind, States: []string{client.Succeeded}})
	if err != nil {
		return time.Time{}, err
	}
	joining, err := u.client.Servers(ctx, client.ServerFilter{Cluster: u.cluster.ID, Conditions: []string{"joining"}})

	times := slices.Concat([]time.Time{{}},
		lists.Map(installs.Items, func(o client.Operation) time.Time { return o.FinishedAt }),
		lists.Map(joining.Items, func(s client.Server) time.Time { return s.Condition.Since }))
	return slices.MaxFunc(times, time.Time.Compare), err
}

func (u *upRun) continueHint() string { return "to resume: " + u.CommandLineWith() }

// followInstalls shows the progress and interrupts it for questions. A failed install ends it only if the others depend on it.
func (u *upRun) followInstalls(ctx context.Context, installs []progress.Operation) error {
	if len(installs) == 0 {
		return nil
	}
	view := progress.NewView(u.Err)
	view.Summarize = installSummary{}.nextLine
	orders := u.newOrderWatcher(view, installs)
	u.Notef("The full logs are at %s/operations", u.client.URL())
	defer u.Notef("")

	for {
		blocksOthers, err := u.newBlockCheck(ctx)
		if err != nil {
			return err
		}
		ids := progress.IDs(installs)
		var started []progress.Operation
		blockers, err := u.Asker.FollowUntilBlocked(ctx, u.client, ids, func(ctx context.Context, onEvent func(client.Event)) (err error) {
			started, err = orders.followUntilNewInstalls(ctx, ids, func(ctx context.Context) error {
				return u.followUntil(ctx, view, installs, blocksOthers, onEvent)
			})
			return err
		})
		if installs = append(installs, started...); len(started) > 0 {
			continue
		}
		if len(blockers) == 0 {
			if err != nil {
				return err
			}
			return u.joinFailures(ctx, installs)
		}
		others := slices.DeleteFunc(blockers, func(o client.Operation) bool { return slices.Contains(ids, o.ID) && !progress.AwaitsApproval(o) })
		if err = u.answerQuestions(ctx, installs); err == nil {
			err = u.Asker.AskAboutBlockers(ctx, u.client, others, ids)
		}
		if err != nil {
			return errors.Join(err, u.joinFailures(ctx, installs))
		}
	}
}

// newBlockCheck returns a function that reports whether an operation is the failed install of a control plane that others wait for.
func (u *upRun) newBlockCheck(ctx context.Context) (func(client.Operation) bool, error) {
	planes, err := u.client.Servers(ctx, client.ServerFilter{Cluster: u.cluster.ID, Role: client.ControlPlane})
	return func(o client.Operation) bool {
		return o.Err() != nil && o.Server != nil && u.cluster.BootstrappedAt.IsZero() && containsServer(planes.Items, client.Server{ID: o.Server.ID})
	}, err
}

// followUntil shows the installs until all have ended, or stop accepts one of them.
func (u *upRun) followUntil(ctx context.Context, view *progress.View, installs []progress.Operation, stop func(client.Operation) bool, onEvent func(client.Event)) error {
	errStopped := errors.New("stopped")
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	err := view.Follow(ctx, u.client, installs, func(e client.Event) {
		onEvent(e)
		if e.Operation != nil && stop(*e.Operation) {
			cancel(errStopped)
		}
		if e.Lost != nil && u.local != nil { // nobody else would start it again
			if _, runs := app.FindRunning(u.local.DataDir); !runs {
				cancel(fleet.Errorf(fleet.Unavailable, "the manager has stopped").WithHint("nothing is lost; %s", u.continueHint()))
			}
		}
	})
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, errStopped):
		return nil
	case cause != nil:
		return cause
	}
	return err
}

// joinFailures returns the errors of the failed installs and orders, and says how to continue.
func (u *upRun) joinFailures(ctx context.Context, installs []progress.Operation) error {
	var failures []error
	var last *client.Error
	for _, o := range installs {
		err := o.Err()
		if isOrderOperation(o) && o.Final() {
			err = u.findOrderFailure(ctx, o.Operation)
		}
		e, failed := errors.AsType[*client.Error](err)
		if err != nil && !failed {
			failures = append(failures, err)
		}
		if failed {
			if o.Cause != nil && o.Cause.Code == string(fleet.CodeCredentials) {
				e.Hint += "\nTo replace the credentials: talos-manager account rotate ACCOUNT"
			}
			failures, last = append(failures, e), e
		}
	}
	if last != nil {
		last.Hint = strings.TrimSpace(last.Hint + "\nTo retry and finish the cluster: " + u.CommandLineWith())
	}
	return errors.Join(failures...)
}
