package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

func (p *program) accountLeftovers() *cobra.Command {
	var takeOver, remove string
	var yes, ignoreUnreachable bool
	var w waitFlags
	cmd := &cobra.Command{
		Use: "leftovers [ACCOUNT]", Short: "Find orphaned resources that are still billed",
		Long: `Orphaned resources are still billed, but belong to no cluster: unassigned former nodes, servers that the
manager created but has no order for (as after a database restore), and unused load balancers, volumes, addresses and
snapshots.

The manager adopts and deletes servers that have its label, and deletes the volumes, load balancers and networks that
its clusters have left. Delete other resources at Hetzner.`,
		Args: expectArgs("[ACCOUNT]"), ValidArgsFunction: p.completeArgs(accountNames, false),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		if takeOver != "" && remove != "" {
			return &term.UsageError{Text: "--take-over and --delete are mutually exclusive", Hint: cmd.UseLine()}
		}
		l, err := c.Leftovers(ctx, client.LeftoverFilter{Account: strings.Join(args, "")})
		if err != nil {
			return err
		}
		if takeOver+remove == "" {
			return p.showLeftovers(l)
		}
		s, err := findLeftover(l, takeOver+remove, takeOver != "")
		switch {
		case err != nil:
			return err
		case takeOver != "":
			return p.takeOverLeftover(ctx, c, s, yes)
		case s.IsServer():
			return p.destroyLeftover(ctx, c, s, yes, w)
		}
		return p.deleteLeftover(ctx, c, s, yes, ignoreUnreachable)
	})
	cmd.Flags().StringVar(&takeOver, "take-over", "", "adopt the server with this name at Hetzner, without changing it")
	cmd.Flags().StringVar(&remove, "delete", "", "delete the resource with this name at Hetzner")
	cmd.Flags().BoolVar(&ignoreUnreachable, "ignore-unreachable", false,
		"delete a volume or load balancer although another cluster cannot be asked")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	w.addFlags(cmd)
	return cmd
}

// showLeftovers fails after the list if an account could not be read, because the list is then incomplete.
func (p *program) showLeftovers(l client.Leftovers) error {
	err := p.show(l, func(t *term.Table) {
		t.Header("ACCOUNT", "KIND", "NAME", "WHAT", "NET A MONTH")
		for _, item := range l.Items {
			kind := t.Label(item.Kind, strings.Replace(item.Kind, "idle-", "unassigned-", 1))
			t.Row(item.Account.Name, kind, item.Name, item.Detail, strings.TrimSpace(item.Net+" "+item.Currency))
		}
	})
	if len(l.Unreachable) > 0 {
		p.Notef("warning: the list may be incomplete, because %s did not answer", fleet.JoinAnd(l.Unreachable))
	} else if len(l.Items)+len(l.Problems) == 0 {
		p.Notef("no orphaned resources")
	}
	if len(l.Sums) > 0 {
		p.Notef("total: %s per month at current prices", strings.Join(l.Sums, " and "))
	}
	for _, item := range l.Items {
		p.Notef("%s: %s", item.Name, item.Next)
	}
	if err != nil {
		return err
	}
	return leftoverProblems(l)
}

func leftoverProblems(l client.Leftovers) error {
	var errs []error
	for _, problem := range l.Problems {
		errs = append(errs, fleet.Errorf(fleet.Unavailable, "%s", problem))
	}
	return errors.Join(errs...)
}

// findLeftover finds a resource by NAME, or by KIND/NAME if several have the name.
func findLeftover(l client.Leftovers, ref string, onlyServers bool) (client.Leftover, error) {
	notFound := "no orphaned server named %q"
	if !onlyServers {
		notFound += ", nor any other such resource"
	}
	found := lists.Filter(l.Items, func(item client.Leftover) bool {
		return (item.Name == ref || item.Kind+"/"+item.Name == ref) && (item.IsServer() || !onlyServers)
	})
	if servers := lists.Filter(found, client.Leftover.IsServer); len(servers) > 0 { // its addresses may have its name
		found = servers
	}
	switch {
	case len(l.Problems) > 0:
		return client.Leftover{}, leftoverProblems(l)
	case len(found) == 0 && len(l.Unreachable) > 0 && !onlyServers:
		return client.Leftover{}, fleet.Errorf(fleet.Unavailable, "cannot tell whether %q is orphaned: %s did not answer",
			ref, fleet.JoinAnd(l.Unreachable)).
			WithHint("try again when it responds")
	case len(found) == 0:
		return client.Leftover{}, fleet.Errorf(fleet.NotFound, notFound, ref).
			WithHint("list them: %s", fleet.Command("account leftovers", ""))
	case len(found) > 1 && found[0].Account == found[1].Account:
		return client.Leftover{}, &term.UsageError{
			Text: fmt.Sprintf("%d resources are named %q", len(found), ref), Hint: "add its kind, as in " + found[0].Kind + "/" + ref,
		}
	case len(found) > 1:
		return client.Leftover{}, &term.UsageError{
			Text: fmt.Sprintf("%d accounts have a resource named %q", len(found), ref), Hint: "specify the account",
		}
	}
	return found[0], nil
}

func (p *program) deleteLeftover(ctx context.Context, c *client.Client, r client.Leftover, yes, ignoreUnreachable bool) error {
	what := fmt.Sprintf("%s %s of account %s", strings.ReplaceAll(r.Kind, "-", " "), r.Name, r.Account.Name)
	if !r.Deletable {
		return fleet.Errorf(fleet.Refused, "%s was not left by a cluster of this manager", what).WithHint("%s", r.Next)
	}
	if r.Kind == string(provider.Volume) {
		what += " (" + r.Detail + "), with all its data,"
	}
	if err := p.ConfirmLoss(ctx, yes, what, func(typed string) error { return term.CheckTypedName(typed, r.Name) }); err != nil {
		return err
	}
	request := client.LeftoverDeletion{Kind: r.Kind, Name: r.Name, IgnoreUnreachable: ignoreUnreachable}
	err := c.DeleteLeftover(ctx, r.Account.ID, r.ID, request)
	if err == nil {
		p.Notef("%s deleted", r.Name)
	}
	return err
}

func (p *program) takeOverLeftover(ctx context.Context, c *client.Client, s client.Leftover, yes bool) error {
	question := fmt.Sprintf("Adopt server %s in account %s? It keeps running, and the manager can then destroy it.", s.Name, s.Account.Name)
	if !yes && !p.IsInteractive() {
		return fleet.Errorf(fleet.Refused, "confirmation required, but there is no terminal: %s", question).WithHint("add --yes to confirm")
	}
	if !yes {
		if err := p.ConfirmYes(ctx, question); err != nil {
			return err
		}
	}
	adopted, err := c.TakeOverLeftover(ctx, s.Account.ID, s.ID, client.LeftoverConsent{Name: s.Name})
	if err != nil {
		return err
	}
	p.Notef("server %s adopted", s.Name)
	if server, err := c.Server(ctx, adopted.ID); err == nil && server.Assignment == nil {
		p.Notef("It is unassigned. If it is a running node, also run: %s", fleet.AdoptAdvice("CLUSTER").Text)
	}
	return nil
}

func (p *program) destroyLeftover(ctx context.Context, c *client.Client, s client.Leftover, yes bool, w waitFlags) error {
	loss := fmt.Sprintf("server %s of account %s, with its disk,", s.Name, s.Account.Name)
	if s.Kind != client.IdleServer {
		p.Notef("warning: %s may be a running node. It will not be drained or removed from etcd", s.Name)
	}
	if err := p.ConfirmLoss(ctx, yes, loss, func(typed string) error { return term.CheckTypedName(typed, s.Name) }); err != nil {
		return err
	}
	w.since = time.Now()
	return p.startOperations(ctx, c, []string{s.Name}, w, func(ctx context.Context, _ string) (client.Operation, error) {
		return c.DestroyLeftover(ctx, s.Account.ID, s.ID, client.LeftoverConsent{Name: s.Name})
	})
}
