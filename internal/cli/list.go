package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// A list is a command that passes one table to show. It needs no code for its formats or for --watch.

// otherLists are the lists that are not named "list".
var otherLists = []string{
	"account rate-limits", "account leftovers", "cluster access remaining", "etcd alarms", "etcd members", "etcd snapshots", "layer drafts", "layer revisions",
	"node certificates", "node containers", "node disks", "node network", "node services", "node system", "schematic extensions", "schematic overlays",
	"server orders", "server types", "status",
}

// unrepeatableFlags make a list change or record something, which --watch would do again and again.
var unrepeatableFlags = []string{"delete", "disarm", "drop", "save", "show-secrets", "take-over"}

func isList(cmd *cobra.Command) bool {
	return cmd != nil && (cmd.Name() == "list" || slices.Contains(otherLists, strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")))
}

func (p *program) addListFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&p.Format.NoHeaders, "no-headers", false, "do not print column headers")
	watch := flags.BoolP("watch", "w", false, "watch for changes, and print changed rows")
	for _, name := range unrepeatableFlags {
		if flags.Lookup(name) != nil {
			cmd.MarkFlagsMutuallyExclusive("watch", name)
		}
	}

	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*watch {
			return run(cmd, args)
		}
		return p.watchList(cmd.Context(), func() error { return run(cmd, args) })
	}
}

// listOrGet fetches the named records, or lists all if there are no names. v is for JSON. As in kubectl, it is the record itself
// if there is one name.
func listOrGet[T any](ctx context.Context, p *program, names []string, list func(context.Context) (client.List[T], error), get func(context.Context, string) (T, error)) (l client.List[T], v any, err error) {
	if len(names) == 0 {
		l, err = list(ctx)
		return l, l, err
	}
	if filters := p.givenFilters(); len(filters) > 0 {
		return l, nil, &term.UsageError{Text: fmt.Sprintf("%s: %s cannot be combined with a name", p.cmd.CommandPath(), filters[0]), Hint: "specify either names or filters"}
	}

	l.Items = make([]T, len(names))
	problems := make([]error, len(names))
	for i, name := range names {
		l.Items[i], problems[i] = get(ctx, name)
	}
	if len(names) == 1 {
		return l, l.Items[0], problems[0]
	}
	return l, l, errors.Join(problems...)
}
