package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) nodeCommand() *cobra.Command {
	group := p.newGroupCommand("node", "Inspect running nodes: services, load, disks, logs", `Inspect the current state of nodes: their services, load, disks, network, containers, and logs. Several nodes share one table.`,
		p.newNodeTableCommand("services", "List node services", "services", "SERVICE, STATE, HEALTH, SINCE, LAST EVENT", serviceRows),
		p.nodeTop(),
		p.newNodeTableCommand("disks", "List disks and volumes", "disks", "VOLUME, AT, SIZE, USED, FILE SYSTEM, MOUNTED, STATE", diskRows),
		p.newNodeTableCommand("network", "List network interfaces, addresses and KubeSpan peers", "network", "LINK, KIND, STATE, SPEED, MTU, MAC, ADDRESSES", linkRows),
		p.newNodeTableCommand("containers", "List containers", "containers", "POD, CONTAINER, STATE, IMAGE, ID", containerRows),
		p.newNodeTableCommand("system", "List system extensions, kernel modules and kernel arguments", "system", "KIND, NAME, VERSION, ABOUT", systemRows),
		p.newNodeTableCommand("certificates", "Show when node certificates expire", "certificates", "CERTIFICATE, VALID UNTIL, LEFT", certificateRows),
		p.nodeLogs(), p.nodeDmesg(), p.nodeEvents(), p.nodeService(), p.nodeRead(), p.nodeSupport())
	for _, cmd := range group.Commands() {
		p.addNodesFlag(cmd)
	}
	return group
}

// inspectNodes queries several nodes concurrently. It returns the results of the reachable ones and the errors of the rest.
func (p *program) inspectNodes(ctx context.Context, c *client.Client, names []string, parts ...string) ([]client.NodeInside, error) {
	all, problems := make([]client.NodeInside, len(names)), make([]error, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() { all[i], problems[i] = c.Inside(ctx, name, parts...) })
	}
	wg.Wait()
	return slices.DeleteFunc(all, func(n client.NodeInside) bool { return n.Node.ID == "" }), errors.Join(problems...)
}

// newNodeTableCommand returns a command that shows one aspect of nodes as a table. With several nodes, the first column is the
// node's name.
func (p *program) newNodeTableCommand(name, short, part, columns string, rows func(t *term.Table, n client.NodeInside, row func(...string))) *cobra.Command {
	return &cobra.Command{
		Use: name + " NODE...", Short: short, Example: "  talos-manager node " + name + " worker-1", Args: expectArgs("NODE..."), ValidArgsFunction: p.completeArgs(serverNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			all, err := p.inspectNodes(ctx, c, args, part)
			if len(all) == 0 {
				return err
			}
			defer p.noteWaitingServices(ctx, c, all)
			return errors.Join(p.show(all, func(t *term.Table) {
				header := strings.Split(columns, ", ")
				if len(args) > 1 {
					header = append([]string{"NODE"}, header...)
				}
				t.Row(header...)
				for _, n := range all {
					rows(t, n, func(cells ...string) {
						if len(args) > 1 {
							cells = append([]string{n.Node.Name}, cells...)
						}
						t.Row(cells...)
					})
				}
			}), err)
		}),
	}
}

func serviceRows(t *term.Table, n client.NodeInside, row func(...string)) {
	for _, s := range n.Services {
		row(s.ID, s.State, cmp.Or(s.Health, "?"), t.Age(s.Since), s.Message)
	}
}

// noteWaitingServices prints the way on for services that wait for their ExtensionServiceConfig, once for each service and cluster.
func (p *program) noteWaitingServices(ctx context.Context, c *client.Client, nodes []client.NodeInside) {
	noted := map[[2]string]bool{}
	for _, n := range nodes {
		for _, s := range n.Services {
			if !fleet.WaitsForServiceConfig(s.State, s.Message) {
				continue
			}
			server, err := c.Server(ctx, n.Node.ID)
			if err != nil || server.Assignment == nil { // the table says enough
				continue
			}
			cluster, name := server.Assignment.Cluster.Name, term.StripControlChars(strings.TrimPrefix(s.ID, "ext-"))
			if key := [2]string{cluster, name}; !noted[key] {
				noted[key] = true
				p.Notef("warning: ext-%s is waiting for an ExtensionServiceConfig named %s", name, name)
				p.Notef("hint: add it: %s", fleet.ServiceConfigCommand(cluster, name))
				p.Notef("hint: then: %s", fleet.Command("cluster apply", cluster))
			}
		}
	}
}

func diskRows(t *term.Table, n client.NodeInside, row func(...string)) {
	for _, v := range n.Volumes {
		used := ""
		if v.Used > 0 && v.Size > 0 {
			used = fmt.Sprintf("%d%%", v.Used*100/v.Size)
		}
		system := v.Filesystem
		if v.Encrypted {
			system += ", encrypted"
		}
		row(v.Name, v.At, fleet.FormatBytes(v.Size), used, system, v.Mounted, cmp.Or(v.Problem, v.Phase))
	}
	for _, d := range n.Disks {
		what := strings.TrimSpace(d.Transport + " " + d.Model)
		if d.System {
			what += " (Talos is on it)"
		}
		row("disk", "/dev/"+d.Name, fleet.FormatBytes(d.Size), "", "", d.Serial, what)
		t.Name("/dev/" + d.Name)
	}
}

func linkRows(t *term.Table, n client.NodeInside, row func(...string)) {
	for _, l := range n.Links {
		state, speed := "down", ""
		if l.Up {
			state = "up"
		}
		if l.Megabits > 0 {
			speed = fmt.Sprintf("%d Mbit/s", l.Megabits)
		}
		row(l.Name, l.Kind, state, speed, fmt.Sprint(l.MTU), l.MAC, strings.Join(l.Addresses, ", "))
	}
	for _, peer := range n.Peers {
		row(peer.Name, "KubeSpan", peer.State, "", "", "",
			peer.Endpoint+t.Label(", last heard of ", ", last handshake ")+cmp.Or(t.Age(peer.Handshake), "never"))
	}
}

func containerRows(t *term.Table, n client.NodeInside, row func(...string)) {
	for _, c := range n.Containers {
		pod := c.Pod
		if c.System {
			pod = "Talos"
		}
		row(pod, c.Name, c.State, c.Image, c.ID)
		t.Name(c.ID)
	}
}

func systemRows(_ *term.Table, n client.NodeInside, row func(...string)) {
	for _, e := range n.Extensions {
		row("extension", e.Name, e.Version, strings.TrimSpace(strings.Split(e.Description, "\n")[0]))
	}
	for _, a := range n.Arguments {
		row("kernel argument", a, "", "")
	}
	for _, m := range n.Modules {
		row("kernel module", m, "", "")
	}
}

func certificateRows(t *term.Table, n client.NodeInside, row func(...string)) {
	for _, c := range n.Certificates {
		row(c.Of, c.Until.Local().Format(term.LayoutWithZone), term.FormatDuration(c.Until.Sub(t.Now)))
	}
}

const (
	topRefreshInterval = 2 * time.Second
	maxCommandWidth    = 80 // -o json shows the whole command
)

func (p *program) nodeTop() *cobra.Command {
	var maxProcesses int
	var watch bool
	cmd := &cobra.Command{
		Use: "top NODE...", Short: "Show CPU and memory usage, and the busiest processes", Args: expectArgs("NODE..."), ValidArgsFunction: p.completeArgs(serverNames, true),
		Example: "  talos-manager node top worker-1 --watch\n  talos-manager node top worker-1 worker-2 --limit 0",
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			for {
				all, err := p.inspectNodes(ctx, c, args, "load", "processes")
				if len(all) == 0 {
					return err
				}
				if watch && p.Output == "table" && term.Width(p.Out) > 0 {
					fmt.Fprint(p.Out, "\x1b[H\x1b[2J") // clear the screen
				}
				if showErr := p.showTop(all, maxProcesses); showErr != nil || !watch {
					return errors.Join(showErr, err)
				}
				p.reportError(ctx, err) // list unreachable nodes below the others
				if !wait.Sleep(ctx, topRefreshInterval) {
					return nil
				}
			}
		}),
	}
	cmd.Flags().IntVar(&maxProcesses, "limit", 15, "number of processes per node; -1 for all")
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "refresh every two seconds")
	return cmd
}

func (p *program) showTop(all []client.NodeInside, maxProcesses int) error {
	for i, n := range all {
		if maxProcesses >= 0 {
			all[i].Processes = n.Processes[:min(maxProcesses, len(n.Processes))]
		}
	}
	return p.show(all, func(t *term.Table) {
		t.Row("NODE", "UPTIME", "CPU", "LOAD", "MEMORY")
		for _, n := range all {
			if l, m := n.Load, n.Memory; l != nil && m != nil {
				t.Row(n.Node.Name, t.Age(l.Booted), fmt.Sprintf("%.0f%% of %d", l.Busy, l.Cores), fmt.Sprintf("%.2f %.2f %.2f", l.Average[0], l.Average[1], l.Average[2]),
					fmt.Sprintf("%s of %s", fleet.FormatBytes(m.Total-min(m.Total, m.Available)), fleet.FormatBytes(m.Total)))
			}
		}
		if maxProcesses == 0 {
			return
		}
		fmt.Fprintln(t)
		t.Row("NODE", "PID", "CPU", "CPU TIME", "MEMORY", "THREADS", "COMMAND")
		for _, n := range all {
			for _, x := range n.Processes {
				t.Row(n.Node.Name, fmt.Sprint(x.PID), fmt.Sprintf("%.1f%%", x.Busy), term.FormatDuration(time.Duration(x.Seconds)*time.Second), fleet.FormatBytes(x.Memory), fmt.Sprint(x.Threads), truncateText(cmp.Or(x.Arguments, x.Command), maxCommandWidth))
			}
		}
	})
}

func (p *program) nodeLogs() *cobra.Command {
	var o client.NodeLogOptions
	cmd := &cobra.Command{
		Use: "logs NODE... SOURCE", Short: "Print service or container logs", Args: expectArgs("NODE...", "SOURCE"), ValidArgsFunction: p.completeNodesAndService,
		Long: `Print the most recent log lines, read directly from the nodes. SOURCE is a service from "node services", or
a container ID from "node containers".`,
		Example: "  talos-manager node logs worker-1 kubelet --follow\n  talos-manager node logs control-plane-1 control-plane-2 etcd --tail 20",
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			o.Source = args[len(args)-1]
			return p.printLogs(ctx, c, args[:len(args)-1], o)
		}),
	}
	addNodeLogFlags(cmd, &o)
	return cmd
}

func (p *program) nodeDmesg() *cobra.Command {
	o := client.NodeLogOptions{Source: "kernel"}
	cmd := &cobra.Command{
		Use: "dmesg NODE...", Short: "Print kernel logs", Example: "  talos-manager node dmesg worker-1 --follow", Args: expectArgs("NODE..."), ValidArgsFunction: p.completeArgs(serverNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error { return p.printLogs(ctx, c, args, o) }),
	}
	addNodeLogFlags(cmd, &o)
	return cmd
}

// nodeEvents returns the events command. The event stream never ends, so without --follow it fetches past events instead.
func (p *program) nodeEvents() *cobra.Command {
	var follow bool
	cmd := &cobra.Command{
		Use: "events NODE...", Short: "Print Talos events", Example: "  talos-manager node events worker-1 --follow", Args: expectArgs("NODE..."), ValidArgsFunction: p.completeArgs(serverNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if follow {
				return p.printLogs(ctx, c, args, client.NodeLogOptions{Source: "events", Follow: true})
			}
			all, err := p.inspectNodes(ctx, c, args, "events")
			if len(all) == 0 {
				return err
			}
			return errors.Join(p.show(all, func(t *term.Table) {
				t.Row("NODE", "SUBJECT", "EVENT")
				for _, n := range all {
					for _, e := range n.Events {
						t.Row(n.Node.Name, e.Kind, e.Text)
					}
				}
			}), err)
		}),
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "stream new events")
	return cmd
}

func addNodeLogFlags(cmd *cobra.Command, o *client.NodeLogOptions) {
	cmd.Flags().IntVar(&o.Last, "tail", 100, "number of recent lines to print; -1 for all")
	cmd.Flags().BoolVarP(&o.Follow, "follow", "f", false, "stream new lines")
}

// printLogs prints the lines of several nodes as they arrive, prefixed with the node's name if there is more than one.
func (p *program) printLogs(ctx context.Context, c *client.Client, names []string, o client.NodeLogOptions) error {
	problems := make([]error, len(names))
	var mu sync.Mutex
	var reads sync.WaitGroup
	for i, name := range names {
		reads.Go(func() {
			problems[i] = c.NodeLines(ctx, name, o, func(line string) {
				mu.Lock()
				defer mu.Unlock()
				if len(names) > 1 {
					line = name + "  " + line
				}
				fmt.Fprintln(p.Out, term.StripControlChars(line))
			})
		})
	}
	reads.Wait()
	if ctx.Err() != nil {
		return nil //nolint:nilerr // somebody has seen enough
	}
	return errors.Join(problems...)
}

func (p *program) nodeService() *cobra.Command {
	return &cobra.Command{
		Use: "service NODE {start|stop|restart} SERVICE", Short: "Start, stop or restart a service on a node", Args: expectArgs("NODE", "{start|stop|restart}", "SERVICE"), ValidArgsFunction: p.completeServiceAction,
		Long: `Talos can restart the kubelet, and control the services of system extensions. "node services" lists them.`,
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if !slices.Contains(serviceActions, args[1]) {
				return &term.UsageError{Text: fmt.Sprintf("unknown service action %q", args[1]), Hint: "use start, stop or restart"}
			}
			if err := c.ChangeService(ctx, args[0], args[2], args[1]); err != nil {
				return err
			}
			p.Notef("%s: requested %s of %s", args[0], args[1], args[2])
			return nil
		}),
	}
}

func (p *program) nodeRead() *cobra.Command {
	return &cobra.Command{
		Use: "read NODE PATH", Short: "Print a non-secret file from a node", Args: expectArgs("NODE", "PATH"), ValidArgsFunction: p.completeArgs(serverNames, false),
		Example: "  talos-manager node read worker-1 /proc/meminfo",
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			text, err := c.NodeFile(ctx, args[0], args[1])
			if err != nil {
				return err
			}
			_, err = p.Out.Write(text)
			return err
		}),
	}
}

func (p *program) nodeSupport() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use: "support NODE...", Short: "Collect a support bundle for troubleshooting nodes", Args: expectArgs("NODE..."), ValidArgsFunction: p.completeArgs(serverNames, true),
		Long: `Collect logs, Talos resources and Kubernetes state in a ZIP file for a bug report. It contains names and
addresses, but no cluster or patch secrets. Review it before you share it.`,
		Example: "  talos-manager node support control-plane-1 worker-1 -f support.zip",
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			out, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if errors.Is(err, os.ErrExist) {
				return &term.UsageError{Text: file + " already exists", Hint: "specify another file with -f"}
			}
			if err != nil {
				return err
			}
			err = errors.Join(c.Support(ctx, args, out), out.Close())
			if err != nil {
				return errors.Join(err, os.Remove(file))
			}
			p.Notef("written to %s", file)
			return nil
		}),
	}
	cmd.Flags().StringVarP(&file, "file", "f", "support.zip", "file to write")
	return cmd
}

func truncateText(text string, maxRunes int) string {
	if r := []rune(text); len(r) > maxRunes {
		return string(r[:maxRunes-1]) + "…"
	}
	return text
}
