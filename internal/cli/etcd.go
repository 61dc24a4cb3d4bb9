package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) etcdCommand() *cobra.Command {
	return p.newGroupCommand("etcd", "Inspect, repair and restore etcd",
		`Inspect and repair etcd. To back it up, see "cluster backup". To restore etcd from a snapshot, or after quorum
is lost, see "cluster recover".`, append(p.verbCommands("etcd"),
			p.etcdMembers(), p.etcdStatus(), p.etcdAlarms(), p.etcdForfeit(), p.etcdRemove(), p.etcdSnapshots())...)
}

const etcdHelp = "Each member is queried separately. If there is a problem, the command suggests a fix and exits with 1."

func (p *program) etcdMembers() *cobra.Command {
	return &cobra.Command{
		Use: "members CLUSTER", Short: "List etcd members", Long: "List etcd members. " + etcdHelp,
		Example: "  talos-manager etcd members prod", Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			e, err := c.Etcd(ctx, args[0])
			if err != nil {
				return err
			}
			return p.showEtcd(args[0], e, func(t *term.Table) {
				t.Row("MEMBER", "ID", "VOTE", "ADDRESS", "SERVER")
				for _, m := range e.Members {
					t.Row(m.Hostname, m.ID, formatVote(m), m.Address, term.RefName(m.Server))
				}
			})
		}),
	}
}

func (p *program) etcdStatus() *cobra.Command {
	return &cobra.Command{
		Use: "status CLUSTER", Short: "Show the status of each etcd member",
		Long: "Show each etcd member's status: leadership, replication lag, database size, and space in use. " + etcdHelp,
		Args: expectArgs("CLUSTER"), Example: "  talos-manager etcd status prod", ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			e, err := c.Etcd(ctx, args[0])
			if err != nil {
				return err
			}
			return p.showEtcd(args[0], e, func(t *term.Table) {
				if e.Voters == 0 { // the returned error has the reason
					return
				}
				t.Field("quorum", fmt.Sprintf("%d of %d members running, %d required", e.Running, e.Voters, e.Quorum))
				fmt.Fprintln(t)
				t.Row("MEMBER", "STATE", "VOTE", "BEHIND", "DATABASE", "IN USE", "VERSION")
				for _, m := range e.Members {
					if m.Size == 0 {
						t.Row(cmp.Or(m.Hostname, m.ID), cmp.Or(m.State, "unreachable"), formatVote(m), "", "", "", "")
						continue
					}
					t.Row(cmp.Or(m.Hostname, m.ID), m.State, formatVote(m), fmt.Sprint(m.Behind), fleet.FormatBytes(m.Size), fmt.Sprintf("%d%%", m.InUse*100/m.Size), m.Version)
				}
			})
		}),
	}
}

func (p *program) etcdAlarms() *cobra.Command {
	var disarm bool
	cmd := &cobra.Command{
		Use: "alarms CLUSTER", Short: "List etcd alarms",
		Long:    `After a NOSPACE alarm, etcd rejects writes. Free space with "etcd defragment", then run "etcd disarm".`,
		Example: "  talos-manager etcd alarms prod", Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			fetch := c.Etcd
			if disarm {
				fetch = c.DisarmEtcdAlarms
			}
			e, err := fetch(ctx, args[0])
			if err != nil {
				return err
			}
			alarmed := slices.DeleteFunc(slices.Clone(e.Members), func(m client.EtcdMember) bool { return len(m.Alarms) == 0 })
			p.NoteIfEmpty(len(alarmed), "alarms", "")
			return p.showEtcd(args[0], e, func(t *term.Table) {
				t.Header("MEMBER", "ALARM")
				for _, m := range alarmed {
					t.Row(cmp.Or(m.Hostname, m.ID), strings.Join(m.Alarms, ", "))
				}
			})
		}),
	}
	cmd.Flags().BoolVar(&disarm, "disarm", false, "clear the alarms of all members")
	return cmd
}

func (p *program) etcdForfeit() *cobra.Command {
	return &cobra.Command{
		Use: "forfeit CLUSTER [MEMBER]", Short: "Transfer etcd leadership to another member",
		Long: `Transfer etcd leadership, for example before maintenance on the leader. Talos chooses the next leader. With
MEMBER, nothing happens unless that member is the leader. All members must be healthy.`,
		Example: "  talos-manager etcd forfeit prod\n  talos-manager etcd forfeit prod control-plane-1", Args: expectArgs("CLUSTER", "[MEMBER]"), ValidArgsFunction: p.completeAfter(clusterNames, etcdMemberNames),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			e, err := c.ForfeitEtcdLeadership(ctx, args[0], strings.Join(args[1:], ""))
			if err != nil {
				return err
			}
			for _, m := range e.Members {
				if m.Leader {
					p.Notef("%s is now the etcd leader of %s", cmp.Or(m.Hostname, m.ID), args[0])
				}
			}
			return p.showEtcdAfterChange(args[0], e)
		}),
	}
}

// matchMembers returns the members that name means: by ID, by hostname, or by any way to name their server.
func matchMembers(ctx context.Context, c *client.Client, cluster string, e client.Etcd, name string) ([]client.EtcdMember, error) {
	hexID := strings.TrimLeft(strings.TrimPrefix(strings.ToLower(name), "0x"), "0")
	if i := slices.IndexFunc(e.Members, func(m client.EtcdMember) bool { return m.ID == hexID }); i >= 0 {
		return e.Members[i : i+1], nil
	}
	resolved, err := resolveServers(ctx, c, cluster, name)
	return slices.DeleteFunc(slices.Clone(e.Members), func(m client.EtcdMember) bool {
		isServer := m.Server != nil && len(resolved) == 1 && slices.ContainsFunc(resolved[0].Servers, func(s client.Candidate) bool { return s.ID == m.Server.ID })
		return !isServer && name != m.Hostname && name != term.RefName(m.Server)
	}), err
}

func (p *program) etcdRemove() *cobra.Command {
	var confirmed bool
	cmd := &cobra.Command{
		Use: "remove CLUSTER MEMBER", Aliases: []string{"remove-member"}, Short: "Remove a dead member from etcd",
		Long: `Remove an etcd member whose server is permanently lost. Running members, and members required for quorum,
are refused. MEMBER is a hostname, member ID or server. Type its name to confirm, or pass --yes.`,
		Example: "  talos-manager etcd remove prod control-plane-3", Args: expectArgs("CLUSTER", "MEMBER"), ValidArgsFunction: p.completeAfter(clusterNames, etcdMemberNames),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			e, err := c.Etcd(ctx, args[0])
			if err != nil {
				return err
			}
			members, err := matchMembers(ctx, c, args[0], e, args[1])
			if err != nil {
				return err
			}
			ref, name := args[1], args[1]
			if len(members) == 1 && members[0].Lost != "" { // otherwise the manager reports the reason
				m := members[0]
				ref, name = m.ID, cmp.Or(m.Hostname, m.ID)
				err := p.ConfirmLoss(ctx, confirmed, m.Lost, func(typed string) error {
					meant, err := matchMembers(ctx, c, args[0], e, typed)
					if err != nil || slices.ContainsFunc(meant, func(other client.EtcdMember) bool { return other.ID == m.ID }) {
						return err
					}
					return term.CheckTypedName(typed, name)
				})
				if err != nil {
					return err
				}
			}

			if e, err = c.RemoveEtcdMember(ctx, args[0], ref); err != nil {
				return err
			}
			p.Notef("member %s removed; if Kubernetes still has its node: kubectl delete node %s", name, name)
			return p.showEtcdAfterChange(args[0], e)
		}),
	}
	cmd.Flags().BoolVarP(&confirmed, "yes", "y", false, "skip the confirmation prompt")
	return cmd
}

func formatVote(m client.EtcdMember) string {
	switch {
	case m.Leader:
		return "leader"
	case m.Learner:
		return "not yet"
	}
	return "yes"
}

// showEtcd prints etcd's state and returns its problems as an error.
func (p *program) showEtcd(cluster string, e client.Etcd, render func(t *term.Table)) error {
	if err := p.show(e, render); err != nil {
		return err
	}
	if p.Output == "table" {
		for _, note := range e.Notes {
			p.Notef("note: %s", term.StripControlChars(note))
		}
	}
	if len(e.Problems) == 0 {
		return nil
	}
	return fmt.Errorf("etcd of cluster %s is not healthy:\n  %s", cluster, term.StripControlChars(strings.Join(e.Problems, "\n  ")))
}

// showEtcdAfterChange prints etcd's state as JSON or YAML, or its problems as notes. Problems are not errors here, because the
// change succeeded.
func (p *program) showEtcdAfterChange(cluster string, e client.Etcd) error {
	if p.Output != "table" {
		return p.show(e, nil)
	}
	for _, problem := range e.Problems {
		p.Notef("%s: %s", cluster, term.StripControlChars(problem))
	}
	return nil
}
