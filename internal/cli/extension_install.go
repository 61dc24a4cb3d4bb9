package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/image/extension"
)

// extensionOperation is a command that starts one of two operations, on a cluster or on a server.
type extensionOperation struct {
	onCluster, onServer verb.Verb
	cluster, server     string
	dryRun              bool
	waitFlags
}

func (p *program) extensionInstall() *cobra.Command {
	o := extensionOperation{onCluster: verb.InstallClusterExtension, onServer: verb.InstallServerExtension}
	cmd := &cobra.Command{
		Use: "install EXTENSION", Short: "Install an extension on a cluster or a server",
		Long: `Install an extension on all nodes of a cluster, or on one server. EXTENSION is a directory, a tar, tar.gz or
zip archive of it, or the name or ID of an earlier upload. Files are checked and uploaded first, even in a dry run.

Each node reinstalls Talos with the extension and reboots, starting with one canary. Upgrades keep the extension, and
new nodes get it. A new version replaces the old one. A server's extension overrides a cluster's of the same name.

Type the name to confirm, or pass --yes.`,
		Example: `  talos-manager extension install hello-world --cluster prod --wait
  talos-manager extension install hello-world.tar.gz --server db-1 --dry-run`, Args: expectArgs("EXTENSION"),
	}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		names, directive := p.completeArgs(uploadedExtensionNames, false)(cmd, args, word)
		if len(args) == 0 {
			directive = cobra.ShellCompDirectiveDefault // shells offer files if no name matches
		}
		return names, directive
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		if err := o.checkFlags(cmd); err != nil {
			return err
		}
		e, err := p.uploadOrFindExtension(ctx, c, args[0])
		if err != nil {
			return err
		}
		if err := p.runExtensionOperation(ctx, c, cmd, o, e.ID); err != nil || o.dryRun || p.Output != "table" {
			return err
		}
		p.suggestServiceCommands(o.findExampleNode(ctx, c, e.ID), e, o.wait)
		return nil
	})
	p.addExtensionFlags(cmd, &o)
	return cmd
}

func (p *program) extensionRemove() *cobra.Command {
	o := extensionOperation{onCluster: verb.RemoveClusterExtension, onServer: verb.RemoveServerExtension}
	cmd := &cobra.Command{
		Use: "remove EXTENSION", Aliases: []string{"rm"}, Short: "Remove an extension from a cluster or a server",
		Long: `Remove an extension, by name, from the cluster or server that it was installed on. Each node reinstalls
Talos without it and reboots. Its data on disk and its patches are kept.

Type the name to confirm, or pass --yes.`,
		Example: `  talos-manager extension remove hello-world --cluster prod --wait
  talos-manager extension remove hello-world --server db-1 --dry-run`, Args: expectArgs("EXTENSION"),
		ValidArgsFunction: p.completeArgs(uploadedExtensionNames, false),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		if err := o.checkFlags(cmd); err != nil {
			return err
		}
		return p.runExtensionOperation(ctx, c, cmd, o, strings.TrimSuffix(args[0], "/")) // shells complete the folder with a slash
	})
	p.addExtensionFlags(cmd, &o)
	return cmd
}

func (p *program) addExtensionFlags(cmd *cobra.Command, o *extensionOperation) {
	cmd.Flags().StringVar(&o.cluster, "cluster", "", "for all nodes of this cluster")
	cmd.Flags().StringVar(&o.server, "server", "", "for this server only")
	p.addOptionFlags(cmd, o.onCluster)
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show what it would do")
	o.addFlags(cmd)
	p.completeFlag(cmd, "cluster", clusterNames)
	p.markServerFlag(cmd, "server", anyServer)
	p.markServerFlag(cmd, "nodes", clusterServer)
}

func (o extensionOperation) checkFlags(cmd *cobra.Command) error {
	command := "extension " + cmd.Name()
	if (o.cluster == "") == (o.server == "") {
		return &term.UsageError{Text: command + ": specify either --cluster or --server", Hint: cmd.CommandPath() + " EXTENSION --cluster CLUSTER"}
	}
	for _, flag := range []string{"nodes", "max-unavailable"} {
		if o.server != "" && cmd.Flags().Changed(flag) {
			return &term.UsageError{Text: command + ": --" + flag + " applies only to a cluster", Hint: "omit it, or use --cluster instead of --server"}
		}
	}
	return nil
}

func (p *program) runExtensionOperation(ctx context.Context, c *client.Client, cmd *cobra.Command, o extensionOperation, ref string) error {
	v, targets := o.onCluster, []string{o.cluster}
	if o.server != "" {
		v, targets = o.onServer, []string{o.server}
	}
	options, err := p.optionsFromFlags(cmd, v)
	if err != nil {
		return err
	}
	options[v.PositionalOption().Name] = ref
	if o.dryRun {
		return p.showOperationPreviews(ctx, c, v, targets, options)
	}
	return p.confirmAndStart(ctx, c, v, targets, options, o.waitFlags)
}

// uploadOrFindExtension uploads the folder or archive at ref. Any other ref names an earlier upload.
func (p *program) uploadOrFindExtension(ctx context.Context, c *client.Client, ref string) (e client.OwnExtension, err error) {
	var added client.AddedExtension
	isFile := namesInput(ref)
	ref = inputPath(ref)
	switch info, statErr := os.Stat(ref); {
	case statErr == nil && info.IsDir():
		added, err = p.uploadExtensionFolder(ctx, c, ref)
	case ref == stdinName, statErr == nil && (isFile || strings.ContainsAny(ref, `./\`)): // a file with a plain name is more likely the extension's program
		added, err = p.uploadExtensionArchive(ctx, c, ref)
	case isFile, strings.ContainsAny(ref, `/\`):
		return e, fleet.Errorf(fleet.NotFound, "%w", statErr).WithHint("specify the extension's directory or archive")
	default:
		e, err = c.OwnExtension(ctx, ref)
		if failed, ok := errors.AsType[*client.Error](err); ok && failed.Kind == client.NotFound {
			err = fleet.Errorf(fleet.NotFound, "%s is not a local directory, an archive or an uploaded extension", ref).
				WithHint("list the uploads: %s", fleet.Command("extension list", ""))
		}
		return e, err
	}
	if err == nil {
		p.Notef("extension %s %s uploaded as %s", added.Name, term.StripControlChars(added.Version), added.ID)
	}
	return added.OwnExtension, err
}

func (p *program) uploadExtensionFolder(ctx context.Context, c *client.Client, dir string) (added client.AddedExtension, err error) {
	e, problems, err := extension.Lint(dir, extension.LintOptions{})
	if err != nil {
		return added, err
	}
	p.printExtensionWarnings(problems)
	if err := problems.Err(); err != nil {
		return added, err
	}

	archive, w := io.Pipe()
	written := make(chan struct{})
	go func() {
		defer close(written)
		w.CloseWithError(e.WriteArchive(w))
	}()
	added, err = c.AddExtension(ctx, archive)
	archive.Close()
	<-written

	// The manager repeats the warnings above, and adds what only it knows.
	p.printExtensionWarnings(slices.DeleteFunc(uploadWarnings(added), func(w extension.Problem) bool { return slices.Contains(problems, w) }))
	return added, err
}

func (p *program) uploadExtensionArchive(ctx context.Context, c *client.Client, file string) (added client.AddedExtension, err error) {
	archive, err := p.openInput(file)
	if err != nil {
		return added, err
	}
	defer archive.Close()
	added, err = c.AddExtension(ctx, archive)
	p.printExtensionWarnings(uploadWarnings(added))
	return added, err
}

func uploadWarnings(added client.AddedExtension) extension.Problems {
	return lists.Map(added.Warnings, func(w client.ExtensionProblem) extension.Problem { return extension.Problem(w) })
}

// suggestServiceCommands names the commands that show an installed extension at work.
func (p *program) suggestServiceCommands(node string, e client.OwnExtension, ended bool) {
	var when string
	if !ended {
		when = "when it has finished, "
	}
	switch {
	case node == "":
	case len(e.Services) == 0:
		p.Notef("%sverify it on the node: %s", when, fleet.Command("node system", node))
	default:
		p.Notef("%scheck the service: %s\nthen read its log: %s", when, fleet.Command("node services", node), fleet.Command("node logs", node, e.Services[0]))
	}
}

// findExampleNode returns a node of the operation's target, preferably one that runs the extension. It returns "" if there is none,
// and on an error, which must not fail an install that has begun.
func (o extensionOperation) findExampleNode(ctx context.Context, c *client.Client, id string) string {
	nodeStates := lists.Map(fleet.NodeStates, func(s fleet.State) string { return string(s) })
	if o.server != "" {
		if s, _ := c.Server(ctx, o.server); slices.Contains(nodeStates, s.State) {
			return s.Arg()
		}
		return ""
	}

	e, _ := c.OwnExtension(ctx, id)
	nodes, _ := c.Servers(ctx, client.ServerFilter{Cluster: o.cluster, States: nodeStates})
	if len(nodes.Items) == 0 {
		return ""
	}
	i := slices.IndexFunc(nodes.Items, func(s client.Server) bool {
		return slices.ContainsFunc(e.Nodes, func(n client.Ref) bool { return n.ID == s.ID })
	})
	return nodes.Items[max(i, 0)].Arg()
}
