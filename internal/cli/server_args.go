package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// Before a command runs, withClient has the user choose among the servers of each ambiguous name on its command line. A command
// needs no code for that. Its usage line shows which arguments name servers, and markServerFlag marks the flags.

// serverUse is the way in which an argument or flag names servers.
type serverUse string

const (
	anyServer     serverUse = "server"  // one of all servers
	clusterServer serverUse = "node"    // servers of the command's cluster, separated by commas
	layerOwner    serverUse = "layer"   // a layer, which may be server/NAME
	eventTarget   serverUse = "subject" // a server, unless --subject names another kind of record
)

const serverUseKey = "names servers"

// serverUseOf returns the serverUse of an operation's option; "" if it names no server.
func serverUseOf(o verb.Option) serverUse {
	if o.NamesServers {
		return anyServer
	}
	switch o.Source {
	case verb.FreeServers:
		return anyServer
	case verb.Nodes, verb.ControlPlaneNodes, verb.EtcdMembers:
		return clusterServer
	}
	return ""
}

// markServerFlag declares that a flag names servers, and completes their names.
func (p *program) markServerFlag(cmd *cobra.Command, flag string, use serverUse) {
	must(cmd.Flags().SetAnnotation(flag, serverUseKey, []string{string(use)}))
	complete := p.completeArgs(serverNames, true)
	switch use {
	case clusterServer:
		complete = p.completeClusterServers
	case layerOwner:
		complete = func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
			return p.completeLayer(cmd, nil, word)
		}
	}
	must(cmd.RegisterFlagCompletionFunc(flag, complete))
}

// clusterOfCommand returns the cluster that a command line names in --cluster or, if it has no such flag, in its first argument.
func clusterOfCommand(cmd *cobra.Command, args []string) string {
	if f := cmd.Flags().Lookup("cluster"); f != nil {
		return f.Value.String()
	}
	if len(args) == 0 {
		return ""
	}
	return args[0]
}

// completeClusterServers completes the servers of the command's cluster, or of all clusters while that is missing.
func (p *program) completeClusterServers(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
	f := client.ServerFilter{Cluster: clusterOfCommand(cmd, args), Missing: true}
	names, directive := p.completeArgs(filteredServerNames(f), true)(cmd, args, word)
	earlier := word[:strings.LastIndex(word, ",")+1]
	return lists.Map(names, func(name string) string { return earlier + name }), directive
}

// argumentUses returns the serverUse of each of n arguments by the command's usage line; "" if it names no server.
func argumentUses(cmd *cobra.Command, n int) []serverUse {
	var uses []serverUse
	words := strings.Fields(cmd.Use)[1:]
	for i, word := range words {
		var use serverUse
		switch strings.Trim(word, "[].") {
		case "SERVER", "NODE", "OTHER", "MEMBER":
			use = anyServer
			if words[0] == "CLUSTER" {
				use = clusterServer
			}
		case "LAYER":
			use = layerOwner
		}
		count := 1
		if strings.Contains(word, "...") {
			count = max(0, n-len(uses)-len(words[i+1:]))
		}
		uses = append(uses, slices.Repeat([]serverUse{use}, count)...)
	}
	return append(uses, make([]serverUse, n)...)[:n]
}

// serverWords holds the words of a command line that may name servers.
type serverWords struct {
	anywhere, inCluster []*string
	writeBack           []func() // put the words into their arguments and flags, last first
}

// add collects the words of a value.
func (w *serverWords) add(use serverUse, value *string) {
	switch use {
	case anyServer, eventTarget:
		w.anywhere = append(w.anywhere, value)
	case clusterServer:
		names := strings.Split(*value, ",")
		for i := range names {
			if !strings.Contains(names[i], "=") { // a term of a selector
				names[i] = strings.TrimSpace(names[i])
				w.inCluster = append(w.inCluster, &names[i])
			}
		}
		w.writeBack = append(w.writeBack, func() { *value = strings.Join(names, ",") })
	case layerOwner:
		const prefix = client.ScopeServer + "/"
		if name, ok := strings.CutPrefix(*value, prefix); ok {
			w.anywhere = append(w.anywhere, &name)
			w.writeBack = append(w.writeBack, func() { *value = prefix + name })
		}
	}
}

func (w *serverWords) addFlag(use serverUse, flag pflag.Value) {
	values := []string{flag.String()}
	list, isList := flag.(pflag.SliceValue)
	if isList {
		values = list.GetSlice()
	}
	w.writeBack = append(w.writeBack, func() { // flags of strings accept any text
		if isList {
			must(list.Replace(values))
		} else {
			must(flag.Set(values[0]))
		}
	})
	for i := range values {
		w.add(use, &values[i])
	}
}

// preferCluster replaces each word that means one server of the cluster in --cluster with its ID, if the flag says where the
// servers are. For server assign it says where they go.
func (w *serverWords) preferCluster(ctx context.Context, c *client.Client, cmd *cobra.Command) error {
	command := strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
	if command != "operation list" && command != "server adopt" || !cmd.Flags().Changed("cluster") {
		return nil
	}
	resolved, err := resolveServers(ctx, c, cmd.Flag("cluster").Value.String(), lists.Map(w.anywhere, func(word *string) string { return *word })...)
	for i, r := range resolved {
		if len(r.Servers) == 1 {
			*w.anywhere[i] = r.Servers[0].ID
		}
	}
	return err
}

// chooseServersOfCommand calls chooseServers for the arguments and flags that name servers, and changes them in place.
func (p *program) chooseServersOfCommand(ctx context.Context, c *client.Client, cmd *cobra.Command, args []string) error {
	var w serverWords
	for i, use := range argumentUses(cmd, len(args)) {
		w.add(use, &args[i])
	}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		for _, use := range f.Annotations[serverUseKey] {
			if serverUse(use) != eventTarget || slices.Contains([]string{"", "server"}, cmd.Flag("subject").Value.String()) {
				w.addFlag(serverUse(use), f.Value)
			}
		}
	})

	choose := func(cluster string, words []*string) error {
		chosen, err := p.chooseServers(ctx, c, cluster, lists.Map(words, func(word *string) string { return *word }))
		for i, name := range chosen {
			*words[i] = name
		}
		return err
	}
	if err := w.preferCluster(ctx, c, cmd); err != nil {
		return err
	}
	if err := choose("", w.anywhere); err != nil {
		return err
	}
	if len(w.inCluster) > 0 {
		if err := choose(clusterOfCommand(cmd, args), w.inCluster); err != nil {
			return err
		}
	}
	for _, write := range slices.Backward(w.writeBack) {
		write()
	}
	return nil
}
