package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// resolveOperationArgs replaces the arguments of a command that takes operations with their IDs.
func (p *program) resolveOperationArgs(ctx context.Context, c *client.Client, cmd *cobra.Command, args []string) error {
	if !strings.Contains(cmd.Use, "OPERATION") {
		return nil
	}
	for i, ref := range args {
		id, err := p.resolveOperation(ctx, c, ref)
		if err != nil {
			return err
		}
		args[i] = id
	}
	return nil
}

// resolveOperation returns the ID of the operation that ref means. ref is an ID, a short ID, or a server or cluster. An unknown
// ref stays as it is: the request that uses it reports that.
func (p *program) resolveOperation(ctx context.Context, c *client.Client, ref string) (string, error) {
	if ref == "" || fleet.IsID(ref) {
		return ref, nil
	}
	found, err := operationsWithShortID(ctx, c, strings.Trim(ref, "…"))
	if err == nil && len(found) == 0 {
		found, err = p.currentOperationsOf(ctx, c, ref)
	}

	switch {
	case err != nil || len(found) == 0:
		return ref, err
	case len(found) == 1:
		return found[0].ID, nil
	}
	choices := lists.Map(found, func(o client.Operation) string { return fmt.Sprintf("%s (%s)", o.ID, describeOperation(o)) })
	return "", fleet.Errorf(fleet.Conflict, "%q matches %d operations", ref, len(found)).WithHint("specify one by ID: %s", fleet.JoinTruncated(choices, 5))
}

func operationsWithShortID(ctx context.Context, c *client.Client, short string) ([]client.Operation, error) {
	if !fleet.IsShortID(short) {
		return nil, nil
	}
	l, err := c.Operations(ctx, client.OperationFilter{Limit: progress.SearchedOperations})
	return slices.DeleteFunc(l.Items, func(o client.Operation) bool {
		return !strings.HasSuffix(o.ID, short) && !strings.HasPrefix(o.ID, short)
	}), err
}

// currentOperationsOf returns the unfinished operations of a server or cluster, or else its newest. Those of a cluster's servers
// do not count for the cluster. If the name means both a server and a cluster, it returns the operations of both.
func (p *program) currentOperationsOf(ctx context.Context, c *client.Client, name string) (found []client.Operation, err error) {
	servers, err := p.chooseServers(ctx, c, "", []string{name})
	if err != nil {
		return nil, err
	}
	var exists bool
	for _, f := range []client.OperationFilter{{Server: servers[0]}, {Cluster: name}} {
		f.Limit = progress.SearchedOperations
		l, err := c.Operations(ctx, f)
		if clierr.HasKind(err, client.NotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		exists = true

		own := slices.DeleteFunc(l.Items, func(o client.Operation) bool { return f.Cluster != "" && o.Server != nil })
		current := slices.DeleteFunc(slices.Clone(own), func(o client.Operation) bool { return fleet.OperationState(o.State).IsFinal() })
		if len(current) == 0 {
			current = own[:min(1, len(own))]
		}
		found = append(found, current...)
	}
	if exists && len(found) == 0 {
		return nil, fleet.Errorf(fleet.NotFound, "%s has no operations", name)
	}
	return found, nil
}

func describeOperation(o client.Operation) string { return o.Kind + " " + o.Subject() + ", " + o.State }

// shortID returns the end of an ID. Unlike the beginning, it differs between operations of the same second.
func shortID(id string) string { return id[max(0, len(id)-fleet.ShortIDLength):] }
