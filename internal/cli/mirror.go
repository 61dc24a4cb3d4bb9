package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
)

func (p *program) mirrorCommand() *cobra.Command {
	return p.newGroupCommand("mirror", "The registry cache for nodes", `The registry cache fetches each container image once for all nodes. Start the manager with --mirror-listen, and point the
machine configs at it: see the recipe manager-mirror and docs/registry-cache.md.`, p.mirrorStatus())
}

func (p *program) mirrorStatus() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the images that nodes have pulled, and failed pulls", Example: "  talos-manager mirror status", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			s, err := c.Mirror(ctx)
			if err != nil {
				return err
			}
			return p.show(s, func(t *table) { writeMirrorStatus(t, s) })
		}),
	}
}

func writeMirrorStatus(t *table, s client.MirrorStatus) {
	var names []string
	for _, r := range s.Registries {
		names = append(names, r.Name)
	}
	t.field("registries", strings.Join(names, ", "))
	t.field("on disk", fmt.Sprintf("%s of %s", formatBytes(s.Bytes), formatBytes(s.MaxBytes)))
	t.field("served to nodes", formatBytes(s.Given))
	t.field("from registries", formatBytes(s.Fetched)) // may be larger: a layer is fetched whole even if a node reads only part of it
	for i, image := range s.Images {
		if i == 0 {
			fmt.Fprintln(t.w)
			t.row("IMAGE", "TAGS", "GIVEN", "FETCHED", "LAST ASKED", "LACKED")
		}
		tags := strings.Join(image.Tags[:min(3, len(image.Tags))], ", ")
		if more := len(image.Tags) - 3; more > 0 {
			tags += fmt.Sprintf(" and %d more", more)
		}
		t.row(image.Name, tags, formatBytes(image.Given), formatBytes(image.Fetched), t.age(image.Last), image.Lacked)
	}
	for i, x := range s.Strangers {
		if i == 0 {
			fmt.Fprintln(t.w)
			fmt.Fprintln(t.w, "These clients were refused: no known node has their addresses. If they are yours, add them to --mirror-from.")
			t.row("ADDRESS", "REQUESTS", "LAST")
		}
		t.row(x.Address, fmt.Sprint(x.Requests), t.age(x.Last))
	}
}
