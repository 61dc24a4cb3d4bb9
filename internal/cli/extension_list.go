package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// maxUsersShown keeps the line of an extension short. JSON has all of its clusters and servers.
const maxUsersShown = 2

var extensionList = listCommand[client.OwnExtension]{
	Use:   "list",
	Short: "List uploaded extensions and where they run",
	Long: `List uploaded extensions, newest first for each name. NODES counts the nodes last seen running an upload.
USED BY lists the clusters and servers that should run it. Unused uploads are deleted after a week.`,
	Example: "  talos-manager extension list",
	List:    (*client.Client).OwnExtensions,
	Noun:    "custom extensions",
	Hint:    "create one: talos-manager extension init NAME",
	Write:   writeExtensions,
}

func writeExtensions(t *term.Table, all []client.OwnExtension) {
	t.Header("ID", "VERSION", "AGE", "NODES", "USED BY")
	for _, e := range all {
		users := slices.Concat(
			lists.Map(e.Clusters, func(c client.Ref) string { return "cluster/" + c.Name }),
			lists.Map(e.Servers, func(s client.Ref) string { return "server/" + s.Name }))
		t.Row(e.ID, e.Version, t.Age(e.CreatedAt), fmt.Sprint(len(e.Nodes)), fleet.JoinTruncated(users, maxUsersShown))
	}
}

func uploadedExtensionNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.OwnExtensions(ctx)
	return slices.Compact(lists.Map(l.Items, func(e client.OwnExtension) string { return e.Name })), err
}
