package cli

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// selectorFlag is the value of --selector, in the syntax of Kubernetes. The zero value matches everything.
type selectorFlag struct {
	text  string
	terms labels.Requirements
}

func (s *selectorFlag) addTo(cmd *cobra.Command, usage string) {
	cmd.Flags().VarP(s, "selector", "l", usage)
}

func (s *selectorFlag) String() string { return s.text }
func (s *selectorFlag) Type() string   { return "string" }

// Set adds terms. All terms must match, also those of a repeated flag.
func (s *selectorFlag) Set(text string) error {
	terms, err := labels.ParseToRequirements(text)
	s.text, s.terms = text, append(s.terms, terms...)
	return err
}

func (s *selectorFlag) matches(set labels.Set) bool {
	return labels.NewSelector().Add(s.terms...).Matches(set)
}

// serverAttributes returns what a selector reads from a server rather than from its node, as in --nodes and in rules.
func serverAttributes(s client.Server) map[string]string {
	return map[string]string{"role": cmp.Or(s.Assignment, &client.Assignment{}).Role, "location": s.Location, "product": s.Product}
}

func (s *selectorFlag) needsNodeLabels() bool {
	return slices.ContainsFunc(s.terms, func(req labels.Requirement) bool {
		_, ok := serverAttributes(client.Server{})[req.Key()]
		return !ok
	})
}

func (s *selectorFlag) matchesServer(server client.Server, nodeLabels map[string]string) bool {
	set := labels.Set{}
	maps.Copy(set, nodeLabels)
	for key, value := range serverAttributes(server) {
		for _, req := range s.terms { // attributes match in any case: FSN1-DC8, fsn1-dc8
			for _, wanted := range req.ValuesUnsorted() {
				if req.Key() == key && strings.EqualFold(client.NormalizeRole(wanted), value) {
					value = wanted
				}
			}
		}
		if set[key] = value; value == "" {
			delete(set, key)
		}
	}
	return s.matches(set)
}

// listServers lists the servers that match both f and the selector.
func (s *selectorFlag) listServers(ctx context.Context, c *client.Client, f client.ServerFilter) (client.List[client.Server], error) {
	if len(s.terms) == 0 || f.Limit < 0 || f.Offset < 0 { // the manager refuses such a page
		return c.Servers(ctx, f)
	}
	if err := s.checkRoles(); err != nil {
		return client.List[client.Server]{}, err
	}
	limit, offset := f.Limit, f.Offset
	f.Limit, f.Offset = 0, 0
	l, err := c.Servers(ctx, f)
	if err != nil {
		return l, err
	}
	var byServer map[string]map[string]string
	if s.needsNodeLabels() {
		if byServer, err = fetchNodeLabels(ctx, c, l.Items); err != nil {
			return l, err
		}
	}

	matching := slices.DeleteFunc(l.Items, func(v client.Server) bool { return !s.matchesServer(v, byServer[v.ID]) })
	page := matching[min(offset, len(matching)):]
	if limit > 0 {
		page = page[:min(limit, len(page))]
	}
	return client.List[client.Server]{Items: page, Total: len(matching)}, nil
}

// checkRoles refuses a mistyped role, because role!=wroker would match all servers.
func (s *selectorFlag) checkRoles() error {
	for _, req := range s.terms {
		for _, role := range req.ValuesUnsorted() {
			if req.Key() != "role" || role == "" {
				continue
			}
			if _, err := fleet.ParseNodeSelector("role=" + strings.ToLower(role)); err != nil {
				return err
			}
		}
	}
	return nil
}

// fetchNodeLabels returns the Kubernetes labels of the servers' nodes, by server ID. It fails if a cluster does not tell them,
// because a selector such as !keep would then match all its servers.
func fetchNodeLabels(ctx context.Context, c *client.Client, servers []client.Server) (map[string]map[string]string, error) {
	clusters, err := c.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	byServer := map[string]map[string]string{}
	for _, cluster := range clusters.Items {
		isMember := func(s client.Server) bool { return s.Assignment != nil && s.Assignment.Cluster.ID == cluster.ID }
		if cluster.BootstrappedAt.IsZero() || !slices.ContainsFunc(servers, isMember) {
			continue
		}
		h, err := c.ClusterHealth(ctx, cluster.ID)
		if err != nil {
			return nil, err
		}

		problem := h.Kubernetes.Problem
		for _, n := range h.Kubernetes.Nodes {
			if len(n.Labels) == 0 { // the kubelet gives each node some
				problem = "the manager is too old to report them"
			}
			if n.Server != nil {
				byServer[n.Server.ID] = n.Labels
			}
		}
		if problem != "" {
			return nil, fleet.Errorf(fleet.Unavailable, "read node labels in cluster %s: %s", cluster.Name, problem).
				WithHint("specify another cluster with --cluster, or select only by role, location and product")
		}
	}
	return byServer, nil
}
