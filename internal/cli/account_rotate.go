package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

func (p *program) accountRotate() *cobra.Command {
	var in credentialsInput
	var sharesToken bool
	cmd := &cobra.Command{
		Use: "rotate ACCOUNT", Short: "Rotate an account's credentials",
		Long: `Verify and save new credentials, which must list the same servers. The command names the clusters whose
add-ons hold the old token, and offers to update them. Revoke the old credentials at Hetzner only after that.

The command reads HCLOUD_TOKEN, or HETZNER_WEBSERVICE_USER and HETZNER_WEBSERVICE_PASSWORD, and prompts for missing
values. If you omit the user, it stays the same.`,
		Example: `  talos-manager account rotate cloud --token-stdin --share-token < token
  talos-manager account rotate robot --password-stdin < password`,
		Args: expectArgs("ACCOUNT"), ValidArgsFunction: p.completeArgs(accountNames, false),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		a, err := c.Account(ctx, args[0])
		if err != nil {
			return err
		}
		n := client.NewAccount{Provider: a.Provider}
		readStructFlags(cmd.Flags(), &n)
		if err := in.read(ctx, p, &n, false); err != nil {
			return err
		}
		if a, err = c.RotateAccount(ctx, a.ID, field.Convert[client.Credentials](n)); err != nil {
			return err
		}
		a.OldTokenHolders, err = p.updateTokenHolders(ctx, c, a, sharesToken)
		switch {
		case a.SameCredentials:
			p.Notef("account %s already has these credentials: do not revoke them. Are they from an environment variable?", a.Name)
		case len(a.OldTokenHolders) == 0:
			p.Notef("credentials of account %s updated: revoke the old ones at Hetzner now", a.Name)
		default:
			p.Notef("credentials of account %s updated. Do not revoke the old token yet: volumes and load balancers need it.", a.Name)
		}
		for _, h := range a.OldTokenHolders {
			p.Notef("To update %s: %s", h.Cluster, fleet.Command("addon upgrade", h.Cluster, h.Addon, "--share-token"))
		}
		return errors.Join(err, accountList.showOne(p, a))
	})
	in.addFlags(cmd)
	cmd.Flags().BoolVar(&sharesToken, "share-token", false, "give the new token to the clusters whose add-ons hold the old one")
	addStructFlags(cmd, client.Credentials{})
	return cmd
}

// updateTokenHolders offers to give the new token to the clusters with the old one. It returns the clusters that it has
// not updated.
func (p *program) updateTokenHolders(
	ctx context.Context, c *client.Client, a client.Account, isConfirmed bool,
) (left []client.TokenHolder, err error) {
	if len(a.OldTokenHolders) == 0 {
		return nil, nil
	}
	if !isConfirmed && p.IsInteractive() {
		names := lists.Map(a.OldTokenHolders, func(h client.TokenHolder) string { return h.Cluster })
		question := fmt.Sprintf("The add-ons of %s hold the old token. Give them the new one, and restart them?", strings.Join(names, ", "))
		isConfirmed = p.ConfirmYes(ctx, question) == nil
	}
	if !isConfirmed {
		return a.OldTokenHolders, nil
	}

	for _, h := range a.OldTokenHolders {
		if updateErr := p.shareToken(ctx, c, h); updateErr != nil {
			left, err = append(left, h), errors.Join(err, fmt.Errorf("update cluster %s: %w", h.Cluster, updateErr))
		}
	}
	return left, err
}

// shareToken applies an add-on again, which passes the token on to the cluster's other add-ons.
func (p *program) shareToken(ctx context.Context, c *client.Client, h client.TokenHolder) error {
	p.Notef("updating the add-ons of %s", h.Cluster)
	a := addonChange{program: p, change: client.AddonChange{Action: client.AddonUpgrade}, wait: waitFlags{wait: true}}
	a.change.ShareToken = true
	plan, err := c.PlanAddon(ctx, h.Cluster, h.Addon, a.change)
	if err != nil {
		return err
	}
	a.change.Plan = plan.ID
	if plan, err = c.ChangeAddon(ctx, h.Cluster, h.Addon, a.change); err != nil {
		return err
	}
	return a.awaitChange(ctx, c, h.Cluster, &plan)
}
