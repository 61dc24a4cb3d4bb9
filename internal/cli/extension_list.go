package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// maxUsersShown keeps the line of an extension short. JSON has all of its clusters and servers.
const maxUsersShown = 2

func (p *program) extensionList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the uploaded extensions, and where they run",
		Long: `List the uploaded extensions, the newest upload of a name first. NODES counts the nodes that were last seen to run one.
USED BY names the clusters and servers that should run it. An upload that nothing uses is deleted after a week.`,
		Example: "  talos-manager extension list", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			l, err := c.OwnExtensions(ctx)
			if err != nil {
				return err
			}
			p.NoteIfEmpty(len(l.Items), "extensions of your own", "create one: talos-manager extension init NAME")
			return p.show(l, func(t *term.Table) { writeExtensions(t, l.Items) })
		}),
	}
}

func writeExtensions(t *term.Table, all []client.OwnExtension) {
	for i, e := range all {
		if i == 0 {
			t.Row("ID", "VERSION", "AGE", "NODES", "USED BY")
		}
		users := slices.Concat(
			mapSlice(e.Clusters, func(c client.Ref) string { return "cluster/" + c.Name }),
			mapSlice(e.Servers, func(s client.Ref) string { return "server/" + s.Name }))
		t.Row(e.ID, e.Version, t.Age(e.CreatedAt), fmt.Sprint(len(e.Nodes)), fleet.JoinTruncated(users, maxUsersShown))
	}
}

func uploadedExtensionNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.OwnExtensions(ctx)
	return slices.Compact(mapSlice(l.Items, func(e client.OwnExtension) string { return e.Name })), err
}
