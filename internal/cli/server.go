package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

func (p *program) serverCommand() *cobra.Command {
	return p.newGroupCommand("server", "Install, upgrade, drain, reboot and remove servers", "", append(p.verbCommands("server"),
		p.serverList(), serverShow.build(p), p.serverEdit(), p.serverSync(), p.serverRename(), p.serverVSwitch(),
		p.serverAssign(), p.serverAdopt(), p.serverAccept(), p.serverRescue(), p.serverSSH(), p.serverBoot(),
		p.serverInstall(), p.serverAdd(), p.serverProbe(), p.serverMove(), p.serverPrice(), serverRemove.build(p),
		p.serverCreate(), p.serverTypes(), p.serverOrders(), p.serverOverrideUUID(), p.serverRecoverUUID(), p.serverOpenDisks())...)
}

func (p *program) serverList() *cobra.Command {
	var f client.ServerFilter
	var selector selectorFlag
	cmd := &cobra.Command{
		Use: "list [SERVER...]", Aliases: []string{"ls"}, Short: "List servers",
		Example: "  talos-manager server list --cluster prod\n  talos-manager server list --state unassigned --search ax41 --sort=-created\n  talos-manager server list --problem uuid --location FSN1-DC8\n  talos-manager server list -l role=worker,tier=db -o name",
		Args:    expectArgs("[SERVER]..."), ValidArgsFunction: p.completeArgs(serverNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, names []string) error {
			f := withReleasedStates(f)
			list := func(ctx context.Context) (client.List[client.Server], error) { return selector.listServers(ctx, c, f) }
			l, v, err := listOrGet(ctx, p, names, list, c.Server)
			if e, ok := errors.AsType[*client.Error](err); ok && e.Kind == client.Invalid && len(f.States) > 0 {
				e.Hint = strings.TrimSpace(hintOf(e) + "\nto filter by the STATE column, use --condition: " +
					strings.Join(conditionCodes, ", "))
			}
			if err != nil {
				return err
			}
			p.noteIfNoMatch(len(l.Items), "servers", "sync them from your accounts: talos-manager server sync")
			if err := p.show(v, func(t *term.Table) { writeServerTable(t, l.Items) }); err != nil {
				return err
			}
			if more := l.Total - f.Offset - len(l.Items); more > 0 && p.Output == "table" {
				p.Notef("%d more: --offset %d", more, f.Offset+len(l.Items))
			}
			return nil
		}),
	}
	fs := cmd.Flags()
	fs.StringVar(&f.Account, "account", "", "filter by account")
	fs.StringVar(&f.Cluster, "cluster", "", "filter by cluster")
	fs.BoolVar(&f.Unassigned, "unassigned", false, "only unassigned servers")
	fs.StringSliceVar(&f.States, "state", nil, "filter by lifecycle state ("+strings.Join(serverStates, ", ")+"), or as --condition")
	fs.StringSliceVar(&f.Conditions, "condition", nil, "filter by the STATE column: "+strings.Join(conditionCodes, ", "))
	fs.StringVar(&f.Role, "role", "", "filter by role: controlplane or worker")
	fs.StringVar(&f.Location, "location", "", "filter by location: FSN1-DC8, fsn1, …")
	fs.StringVar(&f.Problem, "problem", "", "filter by problem: uuid (missing, placeholder or duplicate), gone (missing or cancelled, but in a cluster), draft, config (config drift) or reboot (reboot pending)")
	fs.StringVar(&f.Search, "search", "", "search name, address, product, location and number")
	fs.BoolVar(&f.Missing, "missing", false, "include servers that their accounts no longer list")
	fs.StringVar(&f.Sort, "sort", "", "name, hostname, product, location, state, power, role, private, cores, memory, disks, seen or created; a leading - reverses the order")
	fs.IntVar(&f.Limit, "limit", 0, "maximum number of servers; 0 for all")
	fs.IntVar(&f.Offset, "offset", 0, "number of servers to skip")
	selector.addTo(cmd, "label selector, as in kubectl: role=worker,tier!=db. Keys are role, location, product and Kubernetes node labels")
	p.completeFlag(cmd, "account", accountNames)
	p.completeFlag(cmd, "cluster", clusterNames)
	completeFlagValues(cmd, "state", serverStates...)
	completeFlagValues(cmd, "condition", conditionCodes...)
	completeFlagValues(cmd, "problem", client.ProblemUUID, client.ProblemGone, client.ProblemDraft, client.ProblemConfig, client.ProblemReboot)
	completeFlagValues(cmd, "role", client.ControlPlane, client.Worker)
	completeFlagValues(cmd, "sort", withDescendingKeys(serverSortKeys)...)
	p.completeFlag(cmd, "location", locationNames)

	return cmd
}

func writeServerTable(t *term.Table, all []client.Server) {
	const (
		nodeColumn  = 4  // it comes and goes, so it follows the columns that scripts read
		wideColumns = 10 // the first of those that only -o wide has; NOW follows them
	)
	hasNodeNames := slices.ContainsFunc(all, func(s client.Server) bool { return s.NodeName() != "" })
	row := func(cells ...string) {
		if !t.Wide {
			cells = slices.Delete(cells, wideColumns, len(cells)-1)
		}
		if !t.Wide && !hasNodeNames {
			cells = slices.Delete(cells, nodeColumn, nodeColumn+1)
		}
		t.Row(cells...)
	}
	for i, s := range all {
		if i == 0 {
			row("NAME", "STATE", "CLUSTER", "ROLE", "NODE", "ADDRESS", "PRODUCT", "LOCATION", "POWER", "ACCOUNT", "TALOS", "KUBERNETES", "ID", "NOW")
		}
		cluster, role := "", ""
		if a := s.Assignment; a != nil {
			cluster, role = a.Cluster.Name, a.Role
		}
		state := cmp.Or(conditionWord(t, s.Condition), s.State)
		row(s.Name, state, cluster, role, s.NodeName(), s.Address(), s.Product, s.Location, s.Power, s.Account.Name, s.TalosVersion, s.KubernetesVersion, s.ID, currentActivity(s, t))
		t.Name(s.Arg())
	}
}

// currentActivity returns the column NOW: a server's running operation or another notable state.
func currentActivity(s client.Server, t *term.Table) string {
	switch {
	case s.Operation != nil && s.Operation.Step != "":
		return t.Label(s.Operation.Step, verb.StepTitle(s.Operation.Step))
	case s.Operation != nil:
		return s.Operation.Kind + " " + s.Operation.State
	case s.Condition != nil && (s.Condition.Level == "broken" || s.Condition.Code == "stopped" || s.Condition.Code == "in-rescue") && !s.Condition.Since.IsZero():
		return t.Label("since ", "for ") + t.Age(s.Condition.Since)
	case !s.MissingSince.IsZero():
		return "missing for " + t.Age(s.MissingSince)
	case s.Cancelled:
		return "cancelled"
	case s.Locked:
		return "locked"
	}
	return ""
}

var serverShow = showCommand[client.Server]{
	Use:     "show SERVER",
	Short:   "Show a server's details",
	Example: "  talos-manager server show worker-1",
	Names:   serverNames,
	Get:     (*client.Client).Server,
	Write:   writeServerDetails,
}

func writeServerDetails(t *term.Table, s client.Server) {
	t.Field("name", s.Name)
	t.Field("id", s.ID)
	t.Field("account", fmt.Sprintf("%s (%s %s)", s.Account.Name, s.Provider, s.ProviderID))
	t.Field("product", strings.Join(strings.Fields(s.Product+" "+s.Location+" "+s.Architecture), ", "))
	t.Field("state", cmp.Or(formatCondition(t, s.Condition), s.State))
	if r := s.ConfigRequest; r != nil {
		t.Field("config requested", t.Ago(r.At)+", but not served. "+r.Hint)
	}
	if s.Differs > 0 {
		t.Field("config drift", fmt.Sprintf("%d of its fields, since %s: talos-manager plan %s --running", s.Differs, t.Ago(s.DiffersSince), s.Arg()))
	}
	if u := s.Upgrade; u != nil {
		t.Field("image", strings.TrimPrefix(u.Text, s.Name+" ")+": "+u.Command)
	}
	if s.Trial != nil {
		t.Field("try mode", describeTrial(s))
	}
	if w := s.AtReboot; w != nil {
		t.Field("reboot pending", fmt.Sprintf("%s, since %s: talos-manager server reboot %s", fleet.JoinTruncated(w.Settings, 3), t.Ago(w.Since), s.Arg()))
	}
	t.Field("monthly price", s.MonthlyPrice)
	t.Field("power", s.Power)
	t.Field("provider status", s.Status)
	t.Field("IPv4", s.IPv4)
	t.Field("IPv6", s.IPv6)
	t.Field("vSwitch", term.RefName(s.VSwitch))
	t.Field("locked", yesOrEmpty(s.Locked))
	t.Field("cancelled", yesOrEmpty(s.Cancelled))
	if s.Provider == string(fleet.Manual) { // it appears in no listing
		t.Field("added", t.Ago(s.CreatedAt))
	} else {
		t.Field("last seen", t.Ago(s.SeenAt))
	}
	t.Field("missing since", t.Ago(s.MissingSince))

	if a := s.Assignment; a != nil {
		t.Field("cluster", a.Cluster.Name)
		t.Field("role", a.Role)
		t.Field("hostname", a.Hostname)
		t.Field("note", a.HostnameNote)
		t.Field("Talos", fleet.FormatVersions(s.TalosVersion, s.WantedTalosVersion))
		t.Field("Kubernetes", s.KubernetesVersion)
		t.Field("config", term.RefName(a.Config))
		t.Field("schematic", term.RefName(a.Schematic))
		writeStructFields(t, a)
		t.Field("install disk", a.InstallDisk)
		t.Field("disk policy", a.DiskPolicy)
		t.Field("EPHEMERAL disk", a.EphemeralDisk)
		t.Block("patch", a.Patch)
	}

	if o := s.Operation; o != nil {
		t.Field("operation", strings.TrimSpace(o.ID+" "+o.Kind+" "+stateLabel(o.State)+" "+verb.StepTitle(o.Step)))
	}
	writeFacts(t, s)
}

func (p *program) serverSync() *cobra.Command {
	var account string
	cmd := &cobra.Command{
		Use: "sync", Short: "Sync the server list from all accounts now",
		Long:    "Sync the server list from all accounts now. The manager also does this every few minutes. A server that its account\nno longer lists is marked as missing, but never removed.",
		Example: "  talos-manager server sync\n  talos-manager server sync --account robot", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			l := client.List[client.Synced]{Items: []client.Synced{}}
			var err error
			if account == "" {
				l, err = c.SyncServers(ctx)
			} else {
				l.Items = make([]client.Synced, 1)
				l.Items[0], err = c.SyncAccount(ctx, account)
			}
			if err != nil {
				return err
			}
			p.NoteIfEmpty(len(l.Items), "accounts", "talos-manager account add --name NAME")
			problems := []error{p.show(l, func(t *term.Table) { writeSyncTable(t, l.Items) })}
			for _, s := range l.Items {
				if s.Error != nil {
					problems = append(problems, s.Error)
				}
			}
			return errors.Join(problems...)
		}),
	}
	cmd.Flags().StringVar(&account, "account", "", "only this account")
	p.completeFlag(cmd, "account", accountNames)

	return cmd
}

func writeSyncTable(t *term.Table, all []client.Synced) {
	t.Header("ACCOUNT", "ADDED", "CHANGED", "RETURNED", "MISSING")
	for _, s := range all {
		if s.Error != nil {
			t.Row(s.Account.Name, "failed")
			continue
		}
		t.Row(s.Account.Name, strconv.Itoa(len(s.Added)), strconv.Itoa(len(s.Changed)), strconv.Itoa(len(s.Back)), formatCountWithNames(s.Missing))
	}
}

func formatCountWithNames(all []string) string {
	if len(all) == 0 {
		return "0"
	}
	return fmt.Sprintf("%d (%s)", len(all), strings.Join(all, ", "))
}

func (p *program) serverRename() *cobra.Command {
	return &cobra.Command{
		Use: "rename SERVER NAME", Short: "Rename a server at its provider", Example: "  talos-manager server rename 321321 worker-7", Args: expectArgs("SERVER", "NAME"),
		ValidArgsFunction: p.completeArgs(serverNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			s, err := c.ChangeServer(ctx, args[0], client.ServerChange{Name: &args[1]})
			if err != nil {
				return err
			}
			p.Notef("server %s is now %s", args[0], s.Name)
			return p.show(s, func(*term.Table) {})
		}),
	}
}

func (p *program) serverVSwitch() *cobra.Command {
	return &cobra.Command{
		Use: "vswitch SERVER VSWITCH", Short: "Attach a dedicated server to a vSwitch, or detach it",
		Long:    "Move a dedicated (bare metal) server into a vSwitch; none detaches it from all. This takes Robot a minute or two.",
		Example: "  talos-manager vswitch list\n  talos-manager server vswitch worker-7 VSWITCH-ID", Args: expectArgs("SERVER", "VSWITCH"),
		ValidArgsFunction: p.completePositional(serverNames, vswitchIDsAndNone),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			id := args[1]
			if id == "none" {
				id = ""
			}
			s, err := c.ChangeServer(ctx, args[0], client.ServerChange{VSwitch: &id})
			if err != nil {
				return err
			}
			p.Notef("server %s: vSwitch %s", s.Name, args[1])
			return p.show(s, func(*term.Table) {})
		}),
	}
}

func (p *program) vswitchCommand() *cobra.Command {
	return p.newGroupCommand("vswitch", "List vSwitches: private networks for bare metal servers", "", vswitchList.build(p))
}

var vswitchList = listCommand[client.VSwitch]{
	Use:     "list",
	Short:   "List the vSwitches of all Robot accounts",
	Example: "  talos-manager vswitch list",
	List:    (*client.Client).VSwitches,
	Noun:    "vSwitches",
	Hint:    "create one at https://robot.hetzner.com/vswitch, then: talos-manager server sync",
	Write: func(t *term.Table, all []client.VSwitch) {
		t.Header("ID", "NAME", "VLAN", "ACCOUNT", "MISSING")
		for _, v := range all {
			t.Row(v.ID, v.Name, strconv.Itoa(v.VLAN), v.Account.Name, t.Age(v.MissingSince))
			t.Name(v.ID)
		}
	},
}

func (p *program) sshKeyCommand() *cobra.Command {
	return p.newGroupCommand("ssh-key", "Show the SSH key for rescue systems", "",
		&cobra.Command{
			Use: "show", Short: "Show the public key", Example: "  talos-manager ssh-key show >> ~/.ssh/authorized_keys", Args: expectArgs(),
			RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
				k, err := c.SSHKey(ctx)
				if err != nil {
					return err
				}
				if p.Output == "table" {
					p.Notef("fingerprints %s and %s", k.SHA256, k.MD5)
				}
				return p.show(k, func(t *term.Table) { fmt.Fprintln(t, k.Public) })
			}),
		})
}
