package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// chooseServers returns names with an ID in place of each name that means several servers. At a terminal the user chooses from a
// list, once for each name; without one, it fails. cluster limits the search unless it is "". Other names stay as they are, also
// unknown ones: the request that uses them reports that.
func (p *program) chooseServers(ctx context.Context, c *client.Client, cluster string, names []string) ([]string, error) {
	resolved, err := resolveServers(ctx, c, cluster, names...)
	if err != nil {
		return nil, err
	}
	if p.chosenServers == nil {
		p.chosenServers = map[string]string{}
	}

	chosen := slices.Clone(names)
	var problems []error
	for i, r := range resolved {
		switch {
		case len(r.Servers) < 2:
		case !p.IsInteractive():
			problems = append(problems, fleet.AmbiguousError(r.Name, lists.Map(r.Servers, func(s client.Candidate) fleet.Candidate { return fleet.Candidate(s) })))
		case p.chosenServers[r.Name] != "":
			chosen[i] = p.chosenServers[r.Name]
		default:
			if chosen[i], err = p.askWhichServer(ctx, r); err != nil {
				return nil, err
			}
			p.chosenServers[r.Name] = chosen[i]
		}
	}
	return chosen, errors.Join(problems...)
}

// pinServers replaces each name that means one server with its ID, so that it still means that server after a question or a change.
func pinServers(ctx context.Context, c *client.Client, names []string) ([]string, error) {
	resolved, err := resolveServers(ctx, c, "", names...)
	pinned := slices.Clone(names)
	for i, r := range resolved {
		if len(r.Servers) == 1 {
			pinned[i] = r.Servers[0].ID
		}
	}
	return pinned, err
}

// resolveServers returns the servers that each name means. It returns nothing if the cluster is unknown, which the command
// reports itself, or if the manager is of an earlier release and lacks the route.
func resolveServers(ctx context.Context, c *client.Client, cluster string, names ...string) ([]client.ResolvedName, error) {
	if len(names) == 0 {
		return nil, nil
	}
	l, err := c.ResolveServers(ctx, client.ServerNames{Names: names, Cluster: cluster})
	if clierr.IsMissingRoute(err) {
		return nil, nil
	}
	return l.Items, err
}

// askWhichServer lists the servers that a name means, and returns the ID of the chosen one.
func (p *program) askWhichServer(ctx context.Context, r client.ResolvedName) (string, error) {
	p.Notef("%q matches more than one server:", r.Name)
	t := term.NewTable(p.Err)
	t.Width = 0 // any column may be the one that tells them apart
	t.Row("#", "SERVER", "NODE", "CLUSTER", "ADDRESS", "STATE")
	for i, s := range r.Servers {
		t.Row(strconv.Itoa(i+1), s.Name, s.Node, s.Cluster, s.Address, s.State)
	}
	if err := t.Flush(); err != nil {
		return "", err
	}

	answer, err := p.Prompt(ctx, fmt.Sprintf("Which one? [1-%d] ", len(r.Servers)))
	if err != nil {
		return "", err
	}
	n, err := strconv.Atoi(answer)
	if err != nil || n < 1 || n > len(r.Servers) {
		return "", &term.UsageError{Text: fmt.Sprintf("%q is not a number in the list: nothing was done", answer), Hint: "enter a number from the first column"}
	}
	return r.Servers[n-1].ID, nil
}

// checkTypedServer returns an error that says why, unless typed is one of the ways to name the server ref. name is the answer
// that the question expects.
func checkTypedServer(ctx context.Context, c *client.Client, typed, name, ref string) error {
	if typed == name {
		return nil
	}
	resolved, err := resolveServers(ctx, c, "", ref, typed)
	if err != nil {
		return err
	}
	if len(resolved) != 2 || len(resolved[0].Servers) != 1 {
		return term.CheckTypedName(typed, name)
	}

	wanted, meant := resolved[0].Servers[0], resolved[1].Servers
	if slices.ContainsFunc(meant, func(s client.Candidate) bool { return s.ID == wanted.ID }) {
		return nil
	}
	u := &term.UsageError{Text: fmt.Sprintf("%q is not %s: nothing was done", typed, name), Hint: "type " + strings.Join(slices.Compact([]string{cmp.Or(wanted.Node, name), name}), " or ")}
	if len(meant) > 0 {
		u.Text = fmt.Sprintf("%q is another server, %s: nothing was done", typed, fleet.Candidate(meant[0]))
	}
	return u
}

// serverNames completes the names of servers and of their nodes.
func serverNames(ctx context.Context, c *client.Client) ([]string, error) {
	return filteredServerNames(client.ServerFilter{})(ctx, c)
}

func filteredServerNames(f client.ServerFilter) nameLister {
	return func(ctx context.Context, c *client.Client) (names []string, err error) {
		l, err := c.Servers(ctx, f)
		for _, s := range l.Items {
			names = append(names, s.Name)
			if node := s.NodeName(); node != "" {
				names = append(names, node)
			}
		}
		slices.SortFunc(names, fleet.CompareNames)
		return slices.Compact(names), err
	}
}
