// Package up implements the commands up and down. Up starts a local manager if necessary, prompts for what is missing,
// orders or installs servers, and saves a kubeconfig. Down undoes that. Both use only the REST API, and read from the
// manager what is left to do, so they can be run again after an interruption. Package cli declares their flags.
package up

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// Env is what up and down share with the other commands.
type Env struct {
	*term.Terminal
	Asker       *progress.Asker
	Interrupted <-chan struct{} // closed by Ctrl-C

	URL, Token, ContextName string // the global flags

	// NewClient connects to the manager of the global flags, the environment or the current context.
	NewClient func() (*client.Client, error)
	// CommandLineWith returns the command line plus flags, without secrets.
	CommandLineWith func(flags ...string) string
	// ChooseServers replaces ambiguous names with the IDs that the user chooses.
	ChooseServers func(ctx context.Context, c *client.Client, cluster string, names []string) ([]string, error)
	// ReadCredentials completes account from stdin, the environment or prompts.
	ReadCredentials func(ctx context.Context, flags Flags, account *client.NewAccount) error

	// ApplyFiles does what apply -f does, or plan -f for a dry run. With wait, it follows the work that the files start.
	ApplyFiles func(ctx context.Context, c *client.Client, flags Flags, wait bool) error

	// These print the same as cluster list, cluster health and cluster kubeconfig.
	ShowClusters       func(client.List[client.Cluster]) error
	WriteHealth        func(*term.Table, client.ClusterHealth)
	WarnIfEndpointDown func(ctx context.Context, c *client.Client, cluster string)
}
