package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/talos-manager/talos-manager/internal/serve/app"
)

// cleanUp runs down. Because down is under test too, it then deletes through Hetzner's API what down has left.
func (r *run) cleanUp(ctx context.Context) error {
	downErr := r.step(ctx, "delete the cluster", r.down)
	return errors.Join(downErr, r.step(ctx, "check that nothing is left", r.sweep))
}

func (r *run) down(ctx context.Context) error {
	id, err := r.command(ctx, r.binary, "cluster", "show", r.cluster, "-o", "jsonpath={.id}").Output()
	if err == nil {
		r.project.record(strings.TrimSpace(string(id)))
	}
	return r.cli(ctx, "down", r.cluster, "--delete-volumes", "--yes")
}

func (r *run) sweep(ctx context.Context) error {
	if err := r.stopManager(ctx); err != nil { // or it could order again
		return err
	}
	var leftByDown, foreign []resource
	err := r.retry(ctx, "the test's resources to be deleted", func(ctx context.Context) error {
		own, others, err := r.project.list(ctx)
		if foreign = others; err != nil || len(own) == 0 {
			return err
		}
		if leftByDown == nil {
			leftByDown = own
		}
		return errors.Join(fmt.Errorf("%v still exist", own), r.project.delete(ctx, own))
	})
	if err != nil {
		return fmt.Errorf("%w. Delete them in the Hetzner Console, and then the directory %s", err, r.home)
	}

	problems := []error{r.deleteManager(ctx)}
	if len(leftByDown) > 0 {
		problems = append(problems, fmt.Errorf("down left %v, which the test has now deleted", leftByDown))
	}
	if len(foreign) > 0 {
		problems = append(problems, fmt.Errorf("the test did not record %v: they are kept, and may be billed", foreign))
	}
	return errors.Join(problems...)
}

// stopManager stops the manager that up has started.
func (r *run) stopManager(ctx context.Context) error {
	return r.retry(ctx, "the manager to stop", func(context.Context) error {
		running, ok := app.FindRunning(r.dataDir())
		if !ok {
			return nil
		}
		process, err := os.FindProcess(running.PID)
		if err != nil {
			return err
		}
		return errors.Join(fmt.Errorf("process %d is running", running.PID), process.Kill())
	})
}

// deleteManager also deletes the manager's copy of the token.
func (r *run) deleteManager(ctx context.Context) error {
	return errors.Join(r.stopManager(ctx), os.RemoveAll(r.home))
}
