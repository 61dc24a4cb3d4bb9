package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) mirrorCommand() *cobra.Command {
	return p.newGroupCommand("registry-cache", "Inspect the pull-through registry cache", `The registry cache fetches each container image once for all nodes. Start the manager with --mirror-listen, and point the
machine configs at it: see the recipe manager-mirror and docs/guides/registry-cache.md.`, p.mirrorStatus())
}

func (p *program) mirrorStatus() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show pulled images and failed pulls", Example: "  talos-manager registry-cache status", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			s, err := c.Mirror(ctx)
			if err != nil {
				return err
			}
			return p.show(s, func(t *term.Table) { writeMirrorStatus(t, s) })
		}),
	}
}

func writeMirrorStatus(t *term.Table, s client.MirrorStatus) {
	names := lists.Map(s.Registries, func(r client.MirrorRegistry) string { return r.Name })
	t.Field("registries", strings.Join(names, ", "))
	t.Field("on disk", fmt.Sprintf("%s of %s", fleet.FormatBytes(s.Bytes), fleet.FormatBytes(s.MaxBytes)))
	t.Field("served to nodes", fleet.FormatBytes(s.Given))
	t.Field("from registries", fleet.FormatBytes(s.Fetched)) // may be larger: a layer is fetched whole even if a node reads only part of it
	for i, image := range s.Images {
		if i == 0 {
			fmt.Fprintln(t)
			t.Row("IMAGE", "TAGS", "SERVED", "FETCHED", "LAST PULL", "ERROR")
		}
		tags := strings.Join(image.Tags[:min(3, len(image.Tags))], ", ")
		if more := len(image.Tags) - 3; more > 0 {
			tags += fmt.Sprintf(" and %d more", more)
		}
		t.Row(image.Name, tags, fleet.FormatBytes(image.Given), fleet.FormatBytes(image.Fetched), t.Age(image.Last), image.Lacked)
	}
	for i, x := range s.Strangers {
		if i == 0 {
			fmt.Fprintln(t)
			fmt.Fprintln(t, "Requests from these unknown addresses were rejected. If they are yours, add them to --mirror-from.")
			t.Row("ADDRESS", "REQUESTS", "LAST")
		}
		t.Row(x.Address, fmt.Sprint(x.Requests), t.Age(x.Last))
	}
}
