package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// createBalancerFlag makes "cluster endpoint" do what "cluster load-balance" does.
const createBalancerFlag = "create-load-balancer"

func (p *program) addLoadBalancerFlags(cmd *cobra.Command) {
	cmd.Flags().Bool(createBalancerFlag, false, "create a Hetzner load balancer, which is billed, and use it as the URL")
	p.addOptionFlags(cmd, verb.LoadBalance, "yes", "invalidateTokens")
}

// endpointArgs requires either a URL or a new load balancer.
func endpointArgs(cmd *cobra.Command, args []string) error {
	if create, _ := cmd.Flags().GetBool(createBalancerFlag); create {
		return expectArgs("CLUSTER")(cmd, args)
	}
	if cmd.Flags().Changed("max-monthly") || cmd.Flags().Changed("account") {
		return &term.UsageError{Text: "--max-monthly and --account require --" + createBalancerFlag, Hint: cmd.UseLine()}
	}
	return expectArgs("CLUSTER", "URL")(cmd, args)
}

func (p *program) createLoadBalancer(ctx context.Context, c *client.Client, refs []string, dryRun bool, w waitFlags) error {
	options, err := p.optionsFromFlags(p.cmd, verb.LoadBalance)
	if err != nil {
		return err
	}
	if dryRun {
		return p.showOperationPreviews(ctx, c, verb.LoadBalance, refs, options)
	}
	return p.confirmAndStart(ctx, c, verb.LoadBalance, refs, options, w)
}
