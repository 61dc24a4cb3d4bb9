package up

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
)

// serverChoice is what up adds to a cluster.
type serverChoice struct {
	members []client.Server // in the cluster already
	free    []client.Server // offered, in the order of the numbered list
	named   []client.Server // by the flags, members included
	added   []client.Server
	planes  []client.Server // the control planes among added

	offersNew bool // answerNew is an answer
}

// chooseAdditions takes the servers and roles from the flags. It asks for them only while no install has begun in the cluster.
func (u *upRun) chooseAdditions(ctx context.Context, members []client.Server, isNew bool) (c serverChoice, err error) {
	c.members = members
	asks := isNew && u.IsInteractive() && !u.flags.namesServers()
	if !asks && !u.flags.namesServers() {
		if isNew && len(members) == 0 {
			return c, missingServers()
		}
		return c, nil
	}
	if isNew || u.flags.namesNewServer(members) {
		if c.free, err = u.listFreeServers(ctx); err != nil {
			return c, err
		}
	}

	if asks {
		c.added, err = u.askForServers(ctx, c)
	} else {
		err = u.takeServersFromFlags(ctx, &c, isNew)
	}
	if err != nil || len(c.added) == 0 || len(u.flags.ControlPlanes) > 0 {
		return c, err
	}

	c.planes = proposeControlPlanes(members, c.added, isNew, u.mayAskForOrders())
	if isNew && u.IsInteractive() && !u.flags.Yes && len(members)+len(c.added) > 1 {
		c.planes, err = u.askForControlPlanes(ctx, c, asks)
	}
	return c, err
}

// namesNewServer reports whether a flag may name a server that is not a member.
func (o *Flags) namesNewServer(members []client.Server) bool {
	return slices.ContainsFunc(slices.Concat(o.Servers, o.ControlPlanes), func(name string) bool {
		return !isPattern(name) && !slices.Contains(namesOf(members), name)
	})
}

// takeServersFromFlags ignores patterns once a cluster has begun: a script that runs again must not take servers rented since.
func (u *upRun) takeServersFromFlags(ctx context.Context, c *serverChoice, isNew bool) error {
	names, planeNames := slices.Clone(u.flags.Servers), slices.Clone(u.flags.ControlPlanes)
	if !isNew {
		if slices.ContainsFunc(slices.Concat(names, planeNames), isPattern) {
			u.NoteWrapped(`note: patterns and "all" select servers only for a new cluster. To add servers to ` + u.cluster.Name + ", specify their names.")
		}
		names, planeNames = slices.DeleteFunc(names, isPattern), slices.DeleteFunc(planeNames, isPattern)
	}
	servers, err := u.findServers(ctx, *c, names)
	if err != nil {
		return err
	}
	c.added = servers
	planes, err := u.findServers(ctx, *c, planeNames)
	if err != nil {
		return err
	}
	for _, s := range planes {
		if s.Assignment != nil && s.Assignment.Role != client.ControlPlane {
			return fleet.Errorf(fleet.Conflict, "server %s is already a worker in cluster %s", s.Name, u.cluster.Name).WithHint("remove it from --control-planes")
		}
	}

	c.named = appendNew(servers, planes...)
	c.planes, c.added = withoutMembers(planes), withoutMembers(c.named)
	return nil
}

func withoutMembers(servers []client.Server) []client.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s client.Server) bool { return s.Assignment != nil })
}

func appendNew(to []client.Server, servers ...client.Server) []client.Server {
	for _, s := range servers {
		if !containsServer(to, s) {
			to = append(to, s)
		}
	}
	return to
}

func containsServer(all []client.Server, s client.Server) bool {
	return slices.ContainsFunc(all, func(other client.Server) bool { return other.ID == s.ID })
}

func isPattern(name string) bool { return name == "all" || strings.Contains(name, "*") }

// findServers returns the free servers and members that names and patterns mean, each once.
func (u *upRun) findServers(ctx context.Context, c serverChoice, names []string) (servers []client.Server, err error) {
	for _, name := range names {
		if isPattern(name) {
			free := filterServers(c.free, func(s client.Server) bool { return !u.isSilent(s) || containsServer(c.added, s) })
			found := matchServers(slices.Concat(c.members, free), name)
			if len(found) == 0 {
				return nil, fleet.Errorf(fleet.NotFound, "no unassigned server matches %q", name).WithHint(rentHint)
			}
			servers = appendNew(servers, found...)
			continue
		}

		s, err := u.findServer(ctx, name)
		if err == nil && !containsServer(c.members, s) {
			err = u.checkFree(s)
		}
		if err != nil {
			return nil, err
		}
		servers = appendNew(servers, s)
	}
	return servers, nil
}

// findServer lets the user choose if the name means several servers.
func (u *upRun) findServer(ctx context.Context, name string) (client.Server, error) {
	chosen, err := u.ChooseServers(ctx, u.client, "", []string{name})
	if err != nil {
		return client.Server{}, err
	}
	return u.client.Server(ctx, chosen[0])
}

func matchServers(all []client.Server, pattern string) []client.Server {
	return slices.DeleteFunc(slices.Clone(all), func(s client.Server) bool {
		matches, _ := path.Match(pattern, s.Name) // an invalid pattern matches nothing
		return !matches && pattern != "all"
	})
}

// parseSelection splits a typed answer at commas and spaces, and replaces numbers and ranges with the IDs of the listed servers.
func parseSelection(answer string, listed []client.Server) (names []string, err error) {
	for _, word := range strings.Fields(strings.ReplaceAll(answer, ",", " ")) {
		from, to, isRange := strings.Cut(word, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.Atoi(from)
		last, lastErr := strconv.Atoi(to)
		switch {
		case firstErr != nil || lastErr != nil || len(listed) == 0:
			names = append(names, word)
		case first < 1 || last < first || last > len(listed):
			return nil, fleet.Errorf(fleet.Invalid, "%s is not in the list (1 to %d)", word, len(listed))
		default:
			names = append(names, serverIDs(listed[first-1:last])...)
		}
	}
	return names, nil
}

func serverIDs(servers []client.Server) []string {
	return lists.Map(servers, func(s client.Server) string { return s.ID })
}

func namesOf(servers []client.Server) []string {
	return lists.Map(servers, func(s client.Server) string { return s.Name })
}

func (u *upRun) askForServers(ctx context.Context, c serverChoice) ([]client.Server, error) {
	c.offersNew = u.offersNewServers(ctx, c)
	if len(c.free)+len(c.members) == 0 && c.offersNew {
		u.Notef("\nNo servers are available for cluster %s, so it needs new Cloud servers.", u.cluster.Name)
		return nil, errWantsNewServers
	}
	if len(c.free)+len(c.members) == 0 {
		return nil, fleet.Errorf(fleet.NotFound, "no servers are available for cluster %s", u.cluster.Name).WithHint(rentHint)
	}
	if len(c.free) == 0 {
		return nil, nil
	}

	u.Notef("\nUnassigned servers:")
	t := term.NewTable(u.Err)
	t.Row("  #", "NAME", "PRODUCT", "LOCATION", "ADDRESS")
	for i, s := range c.free {
		address := s.Address()
		if u.isSilent(s) {
			address += " (unreachable)"
		}
		t.Row(fmt.Sprintf("%3d", i+1), s.Name, s.Product, s.Location, address)
	}
	if err := t.Flush(); err != nil {
		return nil, err
	}

	question := "Servers for cluster " + u.cluster.Name + ": "
	if len(c.members) > 0 {
		u.Notef("Cluster %s already has %s.", u.cluster.Name, term.StripControlChars(term.SummarizeNames(namesOf(c.members))))
		question = "More servers [none]: "
	}
	u.Notef("Enter numbers (1,3 or 1-3), names, a pattern (worker-*) or all.")
	if c.offersNew {
		u.Notef("For new Cloud servers instead, enter %s.", answerNew)
	}
	return u.askUntilValid(ctx, c, question, c.free, func(servers []client.Server) error {
		if len(servers)+len(c.members) == 0 {
			return errors.New("choose at least one, or press Ctrl-C to exit")
		}
		return nil
	})
}

// askForControlPlanes offers c.planes as the default. Numbers count only if the list was shown.
func (u *upRun) askForControlPlanes(ctx context.Context, c serverChoice, listShown bool) ([]client.Server, error) {
	listed := c.free
	if !listShown {
		listed = nil
	}
	c.free = c.added // all and patterns mean the chosen servers
	proposal := term.SummarizeNames(namesOf(c.planes))
	if proposal == "" {
		proposal = "no more"
	}

	u.Notef("\nControl planes run the Kubernetes API. Three tolerate the loss of one.")
	planes, err := u.askUntilValid(ctx, c, "Control planes ["+proposal+"]: ", listed, func(servers []client.Server) error {
		if i := slices.IndexFunc(servers, func(s client.Server) bool { return !containsServer(c.added, s) }); i >= 0 {
			return fmt.Errorf("%s is not one of the selected servers", servers[i].Name)
		}
		return nil
	})
	if len(planes) == 0 {
		return c.planes, err
	}
	return planes, err
}

// askUntilValid asks for servers that are not in the cluster yet, again after each mistake.
func (u *upRun) askUntilValid(ctx context.Context, c serverChoice, question string, listed []client.Server, check func([]client.Server) error) ([]client.Server, error) {
	for {
		answer, err := u.PromptOptional(ctx, question)
		if err != nil {
			return nil, err
		}

		if answer == answerNew && c.offersNew {
			return nil, errWantsNewServers
		}

		var servers []client.Server
		names, err := parseSelection(answer, listed)
		if err == nil {
			servers, err = u.findServers(ctx, c, names)
		}
		if servers = withoutMembers(servers); err == nil {
			err = check(servers)
		}
		if err == nil || ctx.Err() != nil || clierr.HasKind(err, client.Unavailable) {
			return servers, err
		}
		u.Notef("%s", term.StripControlChars(strings.TrimSpace(err.Error()+"\n"+clierr.HintOf(err))))
	}
}

// proposeControlPlanes returns the added servers that become control planes by default. If an interrupted run has assigned only
// some servers of a new cluster, it completes the proposal of that run. spread prefers separate data centers;
// scripts rely on the first three servers.
func proposeControlPlanes(members, added []client.Server, isNew, spread bool) (planes []client.Server) {
	assigned := lists.Map(members, func(s client.Server) fleet.Role { return fleet.Role(s.Assignment.Role) })
	roles := proposeRoles(added, slices.Contains(assigned, fleet.ControlPlane), spread)
	all := proposeRoles(slices.Concat(members, added), false, spread)
	if isNew && slices.Equal(all[:len(members)], assigned) {
		roles = all[len(members):]
	}
	for i, s := range added {
		if roles[i] == fleet.ControlPlane {
			planes = append(planes, s)
		}
	}
	return planes
}

func proposeRoles(chosen []client.Server, hasPlanes, spread bool) []fleet.Role {
	servers := lists.Map(chosen, func(s client.Server) fleet.Server {
		return fleet.Server{Name: s.Name, Location: s.Location}
	})
	roles := fleet.DefaultRoles(servers, hasPlanes)
	if spread {
		placement.SpreadRoles(roles, servers)
	}
	fleet.ResolveRoles(roles, hasPlanes)
	return roles
}
