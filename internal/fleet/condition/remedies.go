package condition

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// newRemedy returns a remedy that runs command. Whether it loses data follows from the command, so no caller can forget it.
func newRemedy(label, note string, command fleet.Remedy) Remedy {
	v, _ := verb.ByCommand(command.Action)
	return Remedy{Remedy: command, Label: label, Note: note, LosesData: v.Wipes || command.Action == "etcd remove"}
}

// starts reports whether op is of the kind that the remedy starts.
func (r Remedy) starts(op fleet.Operation) bool { return verb.ByKind(op.Kind).Command() == r.Action }

// labelRemedy returns the remedy for a command from a hint.
func labelRemedy(command fleet.Remedy) Remedy {
	if command.Action == "operation retry" { // it may be one that wipes
		return showOperation(command.Target, "View failure")
	}
	label := "View details"
	switch v, isOperation := verb.ByCommand(command.Action); {
	case command.Action == "server power" && len(command.Args) > 0 && command.Args[0] != "cycle":
		label = "Power " + command.Args[0] + " " + command.Target
	case isOperation && v.HandWritten: // its title has no place for a name
		label = v.Title
	case isOperation && command.Target != "":
		label = v.Heading(command.Target)
	case strings.HasPrefix(command.Command, "kubectl certificate approve"):
		label = "If the node is yours"
	case strings.HasPrefix(command.Command, "kubectl delete"):
		label = "Delete it"
	case command.Action == "cluster health":
		label = "Check again"
	case command.Action == "cluster workers":
		label = "Review the node pool"
	case command.Action == "addon upgrade":
		label = "Apply add-on"
	case command.Action == "addon remove":
		label = "Remove add-on"
	case command.Action == "server show":
		label = "View " + command.Target
	case command.Action != "":
		label = fleet.Capitalize(command.CommandName())
	}
	return newRemedy(label, "", command)
}

// forServers returns the remedy with several servers as its target.
func (r Remedy) forServers(names []string) Remedy {
	if len(names) > 1 {
		r.Servers = names
		r.Command = fleet.Command(r.Action, names[0], slices.Concat(names[1:], r.Args)...).Command
	}
	return r
}

// pronoun returns the object of a label for n servers: "it", "both" or "all 3".
func pronoun(n int) string {
	if n > 2 {
		return fmt.Sprint("all ", n)
	}
	return fleet.Plural(n, "it", "both")
}

// describeDuration returns how long the operation that a command starts usually takes.
func describeDuration(command fleet.Remedy) string {
	v, _ := verb.ByCommand(command.Action)
	return "Takes about " + fleet.FormatDuration(v.Duration) + "."
}

func switchOn(nodes []downNode) Remedy {
	command := fleet.Command("server power", nodes[0].Ref(), "on")
	return newRemedy("Power "+pronoun(len(nodes))+" on", describeDuration(command)+" No data is lost.", command).forServers(serverRefs(nodes))
}

func reboot(nodes []downNode) Remedy {
	command := fleet.Command("server reboot", nodes[0].Ref())
	return newRemedy("Reboot "+pronoun(len(nodes)), describeDuration(command), command).forServers(serverRefs(nodes))
}

// silentRemedies returns the remedies for nodes that do not answer and are not known to be off. It offers no restart
// while nothing in the cluster answers, because only the manager may be cut off.
func silentRemedies(nodes []downNode) []Remedy {
	first := nodes[0]
	if slices.ContainsFunc(nodes, func(n downNode) bool {
		return n.Provider == fleet.Manual || n.IsLost() || slices.ContainsFunc(n.symptoms, hasCode(fleet.OtherCluster, fleet.CutOff))
	}) {
		return []Remedy{showServer(first.Ref())}
	}
	restart := newRemedy("Restart "+pronoun(len(nodes)), "Any pods still running there are stopped.", fleet.Command("server reboot", first.Ref(), "--hard"))
	restarts := []Remedy{restart.forServers(serverRefs(nodes))}
	if len(nodes) > maxNamesShown {
		restart.Label, restart.Note = "Restart "+first.Name, "Try one first: simultaneous failures often indicate a network problem."
		restarts = slices.Insert(restarts, 0, restart)
	}
	return slices.Concat(restarts, rescueRemedies(first), giveUpRemedies(first.Server))
}

// rescueRemedies returns the remedy that boots the rescue system, if the provider can and it is not running already.
func rescueRemedies(n downNode) []Remedy {
	if n.Provider == fleet.Manual || !n.MissingAt.IsZero() || isLeftInRescue(n.Server, n.op) {
		return []Remedy{showServer(n.Ref())}
	}
	return []Remedy{newRemedy("Boot rescue on "+n.Name, "Lets you inspect its disks and logs. Nothing is written.", fleet.Command("server rescue", n.Ref()))}
}

// successorRemedies returns the remedy for a control plane that was deleted at Hetzner Cloud.
func successorRemedies(c fleet.Cluster, n downNode) []Remedy {
	if !n.isControlPlane() || n.Provider != fleet.HetznerCloud {
		return nil
	}
	return []Remedy{newRemedy("Order a new control plane", "Shows the plan and its cost first.", clusterspec.Command(c.Name))}
}

// giveUpRemedies returns the remedies for a node that never comes back.
func giveUpRemedies(s fleet.Server) []Remedy {
	const note = "Only if it is permanently lost. The cluster loses the data on its disks."
	return []Remedy{
		newRemedy("Replace "+s.Name, note, fleet.Command("server replace", s.Ref(), "--with="+fleet.NamePlaceholder, "--lost")),
		newRemedy("Continue without "+s.Name, note, fleet.Command("server leave", s.Ref(), "--lost")),
	}
}

func showServer(name string) Remedy { return labelRemedy(fleet.Command("server show", name)) }

func checkAgain(cluster string) Remedy { return labelRemedy(fleet.Command("cluster health", cluster)) }

func showLogs(server, service string) Remedy {
	return newRemedy("View logs of "+service, "", fleet.Command("node logs", server, service))
}

func showOperation(id, label string) Remedy {
	return newRemedy(label, "", fleet.Command("operation show", id))
}

func syncAccounts() Remedy {
	return newRemedy("Sync accounts", "In case the server has moved to another account.", fleet.Command("server sync", ""))
}

func defragment(cluster string) Remedy {
	return newRemedy("Defragment etcd", "No data is lost.", fleet.Command("etcd defragment", cluster))
}
