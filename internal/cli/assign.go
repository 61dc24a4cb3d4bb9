package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// optionalStringFlag returns nil if the flag was not given. That leaves a field unchanged, whereas an empty value clears it.
func optionalStringFlag(fs *pflag.FlagSet, flag string) *string {
	if !fs.Changed(flag) {
		return nil
	}
	v, err := fs.GetString(flag)
	must(err)
	return &v
}

func (p *program) serverAssign() *cobra.Command {
	var confirmed bool
	cmd := &cobra.Command{
		Use: "assign SERVER...", Short: "Assign servers to a cluster, with a role, disk and config",
		Long: `Assign servers to a cluster, with a role, disk and config. Servers are not changed until you install them.

You can change a running node's schematic, config or patch; the output shows the upgrade or apply command that rolls it
out. A disk policy takes effect at the next install. A running worker can be given its first private address, or one
that it already has.

Omitted flags keep their values, and an empty value clears one. An empty --cluster detaches servers; for a running node,
a terminal prompts for its name unless you pass --yes. Cluster, role, config and schematic can be set on several servers
together. Without --role, new servers with control-plane, master or cp in their names become control planes, and all
others workers.`,
		Example: `  talos-manager server assign control-plane-1 control-plane-2 control-plane-3 --cluster prod --role controlplane
  talos-manager server assign worker-1 --cluster prod --disk eui.0025388b71b4e09c --private-ip 10.0.1.7 --patch @worker-1.yaml
  talos-manager server assign worker-2 worker-3 --disk 'rule:smallest,transport=nvme' --disk-policy wipe-ours
  talos-manager server assign gpu-1 --schematic gpu
  talos-manager server assign worker-1 --cluster ''`,
		Args:              expectArgs("SERVER..."),
		ValidArgsFunction: p.completeArgs(serverNames, true),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, servers []string) error {
		change, err := p.parseAssignmentFlags(cmd.Flags(), len(servers))
		if err != nil {
			return err
		}
		if dryRun, err := cmd.Flags().GetBool("dry-run"); err != nil || dryRun {
			r := client.PlanRequest{}
			for _, ref := range servers {
				r.Assign = append(r.Assign, client.PlannedAssignment{Server: ref, AssignmentChange: change})
			}
			return p.runPlan(ctx, c, r, change.Draft)
		}
		if servers, err = pinServers(ctx, c, servers); err != nil { // the first one's node may get the name of the second
			return err
		}
		if change.Cluster != nil && *change.Cluster == "" && !confirmed {
			for _, ref := range servers { // all questions first, so that one no leaves all servers as they are
				if err := p.confirmUnassign(ctx, c, ref); err != nil {
					return err
				}
			}
		}
		var assigned client.List[client.Server]
		var problems []error
		for _, ref := range servers {
			s, err := c.AssignServer(ctx, ref, change)
			if err != nil {
				problems = append(problems, clierr.AddHint(err))
				continue
			}
			assigned.Items = append(assigned.Items, s)
			p.printAssignmentNotes(s, change)
		}
		p.printOutdatedAssigned(ctx, c, assigned.Items)
		if change.Cluster != nil && *change.Cluster != "" && change.Role == nil {
			p.printDefaultRoles(assigned.Items)
		}
		if len(assigned.Items) > 0 {
			problems = append(problems, p.show(assigned, func(t *term.Table) { writeServerTable(t, assigned.Items) }))
		}
		return errors.Join(problems...)
	})
	f := cmd.Flags()
	f.String("patch", "", "patch for this server, YAML, @FILE or - for stdin")
	addStructFlags(cmd, client.AssignmentChange{})
	f.Bool("dry-run", false, "only show what would change in the machine configs")
	f.BoolVarP(&confirmed, "yes", "y", false, "detach a running node without confirmation")
	p.completeFlag(cmd, "cluster", clusterNames)
	p.completeFlag(cmd, "config", configNames)
	p.completeFlag(cmd, "schematic", schematicNames)
	return cmd
}

func (p *program) printAssignmentNotes(s client.Server, change client.AssignmentChange) {
	a := s.Assignment
	if a == nil {
		if s.Condition != nil && s.Condition.Why != "" {
			p.Notef("note: %s: %s", s.Name, s.Condition.Why)
		}
		return
	}
	if change.Modernise {
		var own client.ConfigContents
		own.SetPatch(client.Patch{Name: "own", Text: a.Patch})
		p.printSchematicParts(own)
	}
	if a.HostnameNote != "" && !isNode(s) {
		p.Notef("note: %s", a.HostnameNote)
	}
	if change.DiskPolicy != nil && isNode(s) {
		p.Notef("note: the disk policy of %s takes effect at its next install; no apply is needed", s.Name)
	}
	if change.PrivateIP != nil && a.PrivateIP != "" && isNode(s) {
		p.Notef("note: unless %s already has that address, it needs a patch with ${private_ip}", s.Name)
	}
	if a.SchematicNote != "" && change.Schematic != nil {
		p.Notef("note: %s", a.SchematicNote)
	}
}

func isNode(s client.Server) bool {
	return s.Assignment != nil && slices.Contains(fleet.NodeStates, fleet.State(s.State))
}

// printOutdatedAssigned names the commands that bring new assignments to running nodes: for one node its own, and for several
// those of their clusters.
func (p *program) printOutdatedAssigned(ctx context.Context, c *client.Client, servers []client.Server) {
	nodes := slices.DeleteFunc(slices.Clone(servers), func(s client.Server) bool { return !isNode(s) })
	if len(nodes) == 1 {
		p.printOutdatedNodesOfLayer(ctx, c, client.LayerRef{Scope: client.ScopeServer, Owner: nodes[0].ID})
		return
	}
	clusters := lists.Map(nodes, func(s client.Server) string { return s.Assignment.Cluster.ID })
	slices.Sort(clusters)
	for _, id := range slices.Compact(clusters) {
		p.printOutdatedNodesOfLayer(ctx, c, client.LayerRef{Scope: client.ScopeCluster, Owner: id})
	}
}

// confirmUnassign asks before a running node is taken out of its cluster, which also deletes the server's own settings. It only
// asks at a terminal, because scripts predate the question.
func (p *program) confirmUnassign(ctx context.Context, c *client.Client, ref string) error {
	if !p.IsInteractive() {
		return nil
	}
	s, err := c.Server(ctx, ref)
	if err != nil {
		return err
	}
	if !isNode(s) {
		return nil
	}
	loss := "the assignment of node " + s.Assignment.Hostname + " to cluster " + s.Assignment.Cluster.Name + ", with its variables and patches,"
	return p.ConfirmLoss(ctx, false, loss, func(typed string) error { return checkTypedServer(ctx, c, typed, s.Name, s.ID) })
}

// printDefaultRoles reports the roles that servers got without --role.
func (p *program) printDefaultRoles(servers []client.Server) {
	for _, role := range []string{client.ControlPlane, client.Worker} {
		var names []string
		for _, s := range servers {
			if s.Assignment != nil && s.Assignment.Role == role {
				names = append(names, s.Name)
			}
		}
		if len(names) > 0 {
			p.Notef("note: role %s: %s; override it with --role", role, term.SummarizeNames(names))
		}
	}
}

// parseAssignmentFlags builds a change from the flags. It rejects per-server flags if there are several servers.
func (p *program) parseAssignmentFlags(fs *pflag.FlagSet, serverCount int) (client.AssignmentChange, error) {
	var a client.AssignmentChange
	readStructFlags(fs, &a)
	if a == (client.AssignmentChange{Modernise: a.Modernise, Draft: a.Draft, NextInstall: a.NextInstall, Force: a.Force}) {
		return a, &term.UsageError{Text: "server assign: no changes specified", Hint: "--cluster NAME, --role controlplane, …; see --help"}
	}

	for _, flag := range []string{"hostname", "private-ip", "disk", "ephemeral-disk", "patch"} {
		if flag == "disk" && a.InstallDisk != nil && (*a.InstallDisk == "" || strings.HasPrefix(*a.InstallDisk, "rule:")) {
			continue // a rule is evaluated on each server
		}
		if serverCount > 1 && fs.Changed(flag) {
			return a, &term.UsageError{Text: "server assign: --" + flag + " is for one server only", Hint: "assign the servers one at a time"}
		}
	}

	if a.Patch == nil {
		return a, nil
	}
	patch, err := p.readFlagText("patch", *a.Patch)
	a.Patch = &patch
	return a, err
}
