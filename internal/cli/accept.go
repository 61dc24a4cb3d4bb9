package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) serverAccept() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "accept SERVER...", Short: "Accept config drift: save the running config as patches",
		Long: `Save the differences between the running and the saved machine config as patches. Nodes are not changed.
Drift that all nodes of a cluster or role share goes into that layer, and other drift into the server's layer. The
manager first verifies that the result matches the nodes exactly.

To change the nodes instead, use "server apply".`,
		Example: "  talos-manager server accept worker-1 --dry-run\n  talos-manager server accept worker-1 --layer server", Args: expectArgs("SERVER..."),
		ValidArgsFunction: p.completeArgs(serverNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, servers []string) error {
			request := requestFromFlags[client.Accept](p.cmd)
			do := c.AcceptRunning
			if dryRun {
				do = c.PreviewAccept
			}
			all := client.List[client.Accepted]{Items: []client.Accepted{}}
			var problems []error
			for _, ref := range servers {
				accepted, err := do(ctx, ref, request)
				if err != nil {
					problems = append(problems, clierr.AddHint(err))
					continue
				}
				all.Items = append(all.Items, accepted)
			}
			if len(all.Items) == 0 {
				return errors.Join(problems...)
			}
			return errors.Join(append(problems, p.show(all, func(t *term.Table) {
				for _, accepted := range all.Items {
					p.writeAccepted(t, accepted, dryRun)
				}
			}))...)
		}),
	}
	addStructFlags(cmd, client.Accept{})
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show the patch")
	return cmd
}

func (p *program) writeAccepted(t *term.Table, accepted client.Accepted, dryRun bool) {
	t.Field("server", accepted.Server.Name)
	t.Block("config drift", strings.Join(accepted.Settings, "\n"))
	t.Block("remaining drift", strings.Join(accepted.Left, "\n"))
	switch {
	case len(accepted.Patches) > 0:
	case len(accepted.Left) > 0:
		t.Field("accepted", "nothing")
		return
	default:
		t.Field("accepted", "nothing: the node has no config drift")
		return
	}

	layer, suffix := accepted.Layers[0], ""
	if layer.Nodes > 1 {
		suffix = fmt.Sprintf(", for %d nodes with the same drift", layer.Nodes)
	}
	label := "saved in"
	if dryRun {
		label = "would be saved in"
	}
	t.Field(label, layer.LayerRef.String()+suffix)
	for _, other := range accepted.Layers[1:] {
		t.Field("or in", other.LayerRef.String()+" (--layer "+other.Scope+")")
	}
	for _, patch := range accepted.Patches {
		t.Block("patch "+patch.Name, patch.Text)
	}
}
