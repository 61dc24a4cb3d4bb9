package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// These completions depend on what operations, clusters and nodes are doing now.

// maxCompletedOperations keeps the list readable, and the requests for details within the time of a completion.
const maxCompletedOperations = 50

// operationIDs completes the newest operations in the given states, or in any. Shells show the description next to each ID.
func operationIDs(states ...string) nameLister {
	return func(ctx context.Context, c *client.Client) ([]string, error) {
		l, err := c.Operations(ctx, client.OperationFilter{States: states, Limit: maxCompletedOperations})
		return lists.Map(l.Items, operationCompletion), err
	}
}

func operationCompletion(o client.Operation) string {
	return cobra.CompletionWithDesc(o.ID, describeOperation(o))
}

func skippableOperationIDs(ctx context.Context, c *client.Client) (ids []string, _ error) {
	l, err := c.Operations(ctx, client.OperationFilter{States: []string{"active", client.Failed}, Limit: maxCompletedOperations})
	for _, o := range l.Items {
		if o, err := c.Operation(ctx, o.ID); err == nil && o.Skippable != "" { // lists lack the field
			ids = append(ids, operationCompletion(o))
		}
	}
	return ids, err
}

// clustersWithRollout completes the clusters that have an unfinished roll-out; with resumable, only one that can be resumed.
func clustersWithRollout(resumable bool) nameLister {
	return func(ctx context.Context, c *client.Client) (names []string, _ error) {
		l, err := c.Operations(ctx, client.OperationFilter{States: []string{"active"}, Limit: progress.SearchedOperations})
		for _, o := range l.Items {
			if !verb.ByKind(o.Kind).IsRollout() {
				continue
			}
			if o, err := c.Operation(ctx, o.ID); err == nil && (o.Resumable || !resumable) {
				names = append(names, cobra.CompletionWithDesc(term.RefName(o.Cluster), o.Kind))
			}
		}
		return names, err
	}
}

// completeFromOperation completes a flag from the operation in the first argument.
func (p *program) completeFromOperation(cmd *cobra.Command, flag string, values func(client.Operation) []string) {
	must(cmd.RegisterFlagCompletionFunc(flag, p.completeAfter(nil, func(ctx context.Context, c *client.Client, ref string) ([]string, error) {
		o, err := c.Operation(ctx, ref)
		return dropEmpty(values(o)), err
	})))
}

func acceptedAnswers(o client.Operation) []string {
	if o.Asked == nil {
		return nil
	}
	return append(o.Asked.Answers, o.Asked.Shared)
}

func skippableStep(o client.Operation) []string {
	if o.Skippable == "" {
		return nil
	}
	return []string{verb.StepTitle(o.Step)}
}

// partLister fetches completions that belong to a record, such as the gates of a cluster.
type partLister func(ctx context.Context, c *client.Client, owner string) ([]string, error)

// completeAfter completes the first argument from owners, unless that is nil, and the second from the parts of the first.
func (p *program) completeAfter(owners nameLister, parts partLister) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		switch {
		case len(args) == 1:
			return p.completeArgs(func(ctx context.Context, c *client.Client) ([]string, error) { return parts(ctx, c, args[0]) }, true)(cmd, args, word)
		case len(args) == 0 && owners != nil:
			return p.completeArgs(owners, false)(cmd, args, word)
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
}

func gateNames(ctx context.Context, c *client.Client, cluster string) ([]string, error) {
	l, err := c.Gates(ctx, cluster)
	return lists.Map(l.Items, func(g client.Gate) string { return g.Name }), err
}

// settableGateNames adds the gates that need no flags.
func settableGateNames(ctx context.Context, c *client.Client, cluster string) ([]string, error) {
	names, err := gateNames(ctx, c, cluster)
	names = append(names, "etcd", "nodes", "pods")
	slices.Sort(names)
	return slices.Compact(names), err
}

// etcdMemberNames prefers the members of the last check. Asking etcd takes too long if a member is dead, and that is when people
// remove one.
func etcdMemberNames(ctx context.Context, c *client.Client, cluster string) ([]string, error) {
	v, err := c.Cluster(ctx, cluster)
	if err != nil {
		return nil, err
	}
	if v.Vitals != nil && len(v.Vitals.Members) > 0 {
		return dropEmpty(lists.Map(v.Vitals.Members, func(m client.EtcdVoter) string { return m.Name })), nil
	}
	e, err := c.Etcd(ctx, cluster)
	return dropEmpty(lists.Map(e.Members, func(m client.EtcdMember) string { return m.Hostname })), err
}

// serviceNames completes the services of a node. Unless action is "", it leaves out those for which Talos does not allow it.
func serviceNames(action string) partLister {
	return func(ctx context.Context, c *client.Client, node string) (names []string, _ error) {
		n, err := c.Inside(ctx, node, "services")
		for _, s := range n.Services {
			if action == "" || slices.Contains(s.Can, action) {
				names = append(names, s.ID)
			}
		}
		return names, err
	}
}

// completeNodesAndService completes NODE... SERVICE. It offers further nodes only once their name is begun, because they would
// hide the services.
func (p *program) completeNodesAndService(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
	all, directive := p.completeAfter(serverNames, serviceNames(""))(cmd, args[:min(1, len(args))], word)
	if len(args) > 0 && word != "" {
		nodes, _ := p.completeArgs(serverNames, true)(cmd, args, word)
		all = append(all, nodes...)
	}
	return all, directive
}

var serviceActions = []string{"start", "stop", "restart"}

// completeServiceAction completes NODE ACTION SERVICE.
func (p *program) completeServiceAction(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
	switch len(args) {
	case 1:
		return serviceActions, cobra.ShellCompDirectiveNoFileComp
	case 2:
		return p.completeAfter(nil, serviceNames(args[1]))(cmd, args[:1], word)
	}
	return p.completeArgs(serverNames, false)(cmd, args, word)
}

// completeLoggedServices completes --service with the services of the first node in --nodes, or else of a control plane.
func (p *program) completeLoggedServices(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
	names, directive := p.completeArgs(func(ctx context.Context, c *client.Client) ([]string, error) {
		if nodes, _ := cmd.Flags().GetStringSlice("nodes"); len(nodes) > 0 {
			return serviceNames("")(ctx, c, nodes[0])
		}
		l, err := c.Servers(ctx, client.ServerFilter{Role: client.ControlPlane, States: []string{"ready"}, Limit: 1})
		if len(l.Items) == 0 {
			return nil, err
		}
		return serviceNames("")(ctx, c, l.Items[0].ID)
	}, true)(cmd, args, word)

	earlier := word[:strings.LastIndex(word, ",")+1]
	return lists.Map(append(names, "kernel"), func(name string) string { return earlier + name }), directive
}
