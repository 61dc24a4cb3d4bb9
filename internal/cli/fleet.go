package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

func (p *program) exportCommand() *cobra.Command {
	o := fleetOutput{replace: true}
	var schema bool
	cmd := &cobra.Command{
		Use: "export", Short: "Export the configuration as YAML files (GitOps)",
		Long: `Export accounts, schematics, configs, clusters, rules, assignments, node pools and alert channels as YAML,
for Git and apply -f.

Documents reference secrets by name. --seal adds the secrets as a SOPS file, which a new manager needs. An existing
sealed file is left untouched if your key decrypts it and its values and recipients are unchanged.`,
		Example: "  talos-manager export --dir fleet\n  talos-manager export --dir fleet --seal @recipients.txt\n  talos-manager export --schema > fleet.schema.json", Args: expectArgs(),
	}
	export := p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
		recipients, err := p.readSealRecipients(o)
		if err != nil {
			return err
		}
		e, err := c.Export(ctx, client.ExportRequest{Recipients: recipients})
		if err != nil {
			return err
		}
		return p.writeFleet(o, e)
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !schema {
			return export(cmd, args)
		}
		_, err := p.Out.Write(fleetfile.Schema())
		return err
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&schema, "schema", false, "print the JSON schema instead; needs no manager")
	cmd.MarkFlagsMutuallyExclusive("schema", "dir")
	cmd.MarkFlagsMutuallyExclusive("schema", "seal")
	return cmd
}

// fleetInput holds the flags that apply and plan share.
type fleetInput struct {
	paths   []string
	backups []string
	request client.FleetFiles // without its files

	// checkCost, if set, replaces the limit in request: up limits what is added, and --yes confirms the rest.
	checkCost func(client.FleetPlan) error
}

func (in *fleetInput) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringArrayVarP(&in.paths, "file", "f", nil, "configuration file or directory, or - for stdin (repeatable)")
	f.BoolVar(&in.request.Prune, "prune", false, "remove previously applied records that are no longer in the files")
	f.BoolVar(&in.request.NextInstall, "next-install", false, "if a change would break a running node, save it for the node's next install")
	f.StringSliceVar(&in.request.Remove, "allow-delete", nil, "servers that may be deleted: pool members, which then go first, and control planes that are replaced or powered off")
	f.StringArrayVar(&in.backups, "from-backup", nil,
		"extracted backup whose secrets and versions complete its cluster's file (repeatable)")
	must(cmd.MarkFlagFilename("file", "yaml", "yml", "json"))
	must(cmd.MarkFlagDirname("from-backup"))
}

// read fills in the request's files, unless it has some.
func (in *fleetInput) read(p *program) (err error) {
	if in.request.Backups, err = p.readBackupIdentities(in.backups); err == nil && in.request.Files == nil {
		in.request.Files, err = p.readFleetFiles(in.paths)
	}
	return err
}

// checkArgs refuses arguments beside -f, as in -f *.yaml.
func (in *fleetInput) checkArgs(cmd *cobra.Command, args []string) error {
	if len(in.paths) == 0 || len(args) == 0 {
		return nil
	}
	return &term.UsageError{Text: fmt.Sprintf("%s: unexpected argument %q", cmd.CommandPath(), args[0]), Hint: "pass -f before each file, or specify their directory"}
}

func (p *program) applyCommand() *cobra.Command {
	var in fleetInput
	var confirmed, dryRun bool
	var w waitFlags
	cmd := &cobra.Command{
		Use: "apply -f FILE|DIR|-", Short: "Save YAML files to the manager (GitOps), not to nodes",
		Long: `Show what the files change, ask for confirmation, and save atomically. This updates the manager's records;
"cluster apply" rolls them out to nodes.

Directories are searched recursively for *.yaml, *.yml and *.json, skipping dotfiles. SOPS files are decrypted locally,
with SOPS_AGE_KEY, SOPS_AGE_KEY_FILE or the other keys that sops would use.

If the records change before you confirm, you are prompted again with a new plan. With --yes, the command plans up to
three times, and stops if a new plan removes something that the first did not.

Node pools and the field cloud of a cluster create and delete servers. --yes does not confirm that: add --max-monthly
and --allow-delete, as the plan shows. Nor does it confirm storing the Hetzner API token in a cluster, for add-ons: add
--share-token.`,
		Example: "  talos-manager apply -f fleet\n  talos-manager apply -f fleet --prune --yes",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(in.paths) > 0 {
				return in.checkArgs(cmd, args)
			}
			return missingFilesError(args)
		},
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			if dryRun {
				return p.planFiles(ctx, c, in, false)
			}
			if err := in.read(p); err != nil {
				return err
			}
			plan, err := p.confirmAndApplyFiles(ctx, c, in, confirmed)
			if err != nil {
				return err
			}
			if err := p.reportAppliedFiles(ctx, c, plan); err != nil || !w.wait {
				return err
			}
			return p.awaitAppliedFiles(ctx, c, plan, w.timeout)
		}),
	}
	in.addFlags(cmd)
	w.addFlags(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show the changes, like plan -f")
	cmd.Flags().BoolVarP(&confirmed, "yes", "y", false, "skip the confirmation prompt")
	cmd.Flags().StringVar(&in.request.Monthly, "max-monthly", "", "with --yes: maximum net monthly cost of the changed node pools, control planes and load balancers")
	cmd.Flags().BoolVar(&in.request.ShareToken, "share-token", false, term.ShareTokenUsage)
	return cmd
}

// missingFilesError suggests both -f and cluster apply, because either may be meant.
func missingFilesError(args []string) error {
	cluster, path := fleet.NamePlaceholder, "DIR"
	if len(args) > 0 {
		if _, err := os.Stat(args[0]); err == nil {
			path = term.QuoteForShell(args[0])
		} else {
			cluster = term.QuoteForShell(args[0])
		}
	}
	return &term.UsageError{Text: "apply: -f is missing", Hint: fmt.Sprintf("to save files: %s\nto apply saved machine configs to nodes: %s",
		fleet.Command("apply", "", "-f", path), fleet.Command("cluster apply", cluster))}
}

// planFiles implements plan -f.
func (p *program) planFiles(ctx context.Context, c *client.Client, in fleetInput, exitCode bool) error {
	if err := in.read(p); err != nil {
		return err
	}
	plan, err := c.PlanFiles(ctx, in.request)
	if err != nil {
		return err
	}
	if err := p.showFleetPlan(plan); err != nil {
		return err
	}
	p.noteTokenWarning(tokenWarnings(plan))

	switch {
	case len(plan.Refusals) > 0:
		return fleet.Errorf(fleet.Kind(plan.Refusals[0].Kind), "it would be refused: %s", fleet.FormatCount(len(plan.Refusals), "problem"))
	case exitCode && len(plan.Changes) > 0:
		return fleet.Errorf(fleet.Conflict, "the files differ from the manager in %s", fleet.FormatCount(len(plan.Changes), "record"))
	case in.checkCost != nil:
		return in.checkCost(plan)
	}
	return nil
}

// maxUnattendedPlans limits the attempts of apply --yes while others change the fleet.
const maxUnattendedPlans = 3

// confirmAndApplyFiles shows the plan, asks, and saves it. If the plan has become stale, it starts again.
func (p *program) confirmAndApplyFiles(ctx context.Context, c *client.Client, in fleetInput, confirmed bool) (client.FleetPlan, error) {
	first, err := c.PlanFiles(ctx, in.request)
	if err != nil {
		return first, err
	}
	for plan, attempt := first, 1; ; attempt++ {
		approved := in.request
		if in.checkCost != nil {
			if err := in.checkCost(plan); err != nil {
				return plan, err
			}
			approved.Monthly, plan.NotInFiles = plan.Consent.Monthly, nil // up prunes nothing
		}
		if err := p.approveFleetPlan(ctx, plan, confirmed, in.request.ShareToken); err != nil {
			return plan, err
		}
		approved.Fingerprint, approved.ShareToken = plan.Fingerprint, tokenWarnings(plan) != ""
		if !confirmed { // the question has named it
			approved.GroupConsent = plan.Consent
		} else if err := checkConsentFlags(plan.Consent, approved.GroupConsent); err != nil {
			return plan, err
		}
		approved.Claims, approved.Workloads = plan.Consent.Claims, plan.Consent.Workloads // the user has named their servers
		saved, applyErr := c.ApplyFiles(ctx, approved)
		if e, ok := errors.AsType[*client.Error](applyErr); !ok || e.Kind != client.Conflict {
			return saved, applyErr
		}

		if plan, err = c.PlanFiles(ctx, in.request); err != nil {
			return plan, err
		}
		if plan.Fingerprint == approved.Fingerprint && len(plan.Refusals) == 0 { // another kind of conflict
			return plan, applyErr
		}
		if confirmed && attempt == maxUnattendedPlans {
			return plan, fleet.Errorf(fleet.Conflict, "nothing was saved: the records changed after each of %d plans", attempt).WithHint("try again")
		}
		if more := addedRemovals(first, plan); confirmed && len(more) > 0 {
			return plan, fleet.Errorf(fleet.Conflict, "nothing was saved: the records have changed, and the new plan also removes %s", term.SummarizeNames(more)).
				WithHint("run the command again to accept that")
		}
		p.Notef("\nThe records have changed since that plan, so nothing was saved. New plan:\n")
	}
}

// approveFleetPlan shows a plan and returns nil if it may be saved. An empty plan is saved without a question, so that the manager
// records which parts the files define.
func (p *program) approveFleetPlan(ctx context.Context, plan client.FleetPlan, confirmed, shareToken bool) error {
	if len(plan.Refusals) > 0 {
		if err := p.showFleetPlan(plan); err != nil {
			return err
		}
		return fleet.Errorf(fleet.Kind(plan.Refusals[0].Kind), "nothing was saved: %s", fleet.FormatCount(len(plan.Refusals), "problem"))
	}

	dialog := *p
	if p.Output != "table" { // stdout is for the result
		dialog.Out = p.Err
	}
	dialog.printFleetPlan(plan)

	if p.stdinTaken && !confirmed {
		if tty, err := os.Open("/dev/tty"); err == nil {
			defer tty.Close()
			dialog.In = tty
		}
	}
	if err := dialog.ConfirmTokenSharing(ctx, tokenWarnings(plan), shareToken); err != nil {
		return err
	}
	if confirmed || len(plan.Changes) == 0 {
		return nil
	}
	if !dialog.IsInteractive() {
		return fleet.Errorf(fleet.Refused, "nothing was saved: confirmation required, but there is no terminal").WithHint("add --yes to confirm")
	}
	question := "Save " + fleet.FormatCount(len(plan.Changes), "change")
	if removed := removals(plan); len(removed) > 0 {
		question += ", and remove " + fleet.JoinTruncated(removed, 10)
	}
	question += describeConsent(plan.Consent, currencyOf(plan))
	return dialog.ConfirmYes(ctx, term.WrapText(term.StripControlChars(question)+"?", term.MaxTextWidth-len(" [y/N] y")))
}

func currencyOf(plan client.FleetPlan) (currency string) {
	for _, p := range plan.Plans {
		currency = cmp.Or(currency, p.Consent.Monthly.Currency)
	}
	for _, g := range plan.Groups { // an older manager sends only these
		currency = cmp.Or(currency, g.Currency)
	}
	return currency
}

// tokenWarnings returns the warnings of all clusters that would get a Hetzner API token.
func tokenWarnings(plan client.FleetPlan) (text string) {
	for _, a := range plan.Addons {
		text = strings.TrimSpace(text + " " + a.TokenWarning)
	}
	return text
}

// checkConsentFlags names the flags that an unattended apply lacks. The manager compares the sums.
func checkConsentFlags(needed, given client.GroupConsent) error {
	var flags, actions []string
	if needed.Monthly != "" && given.Monthly == "" {
		flags, actions = append(flags, "--max-monthly "+needed.Monthly), append(actions, "ordering")
	}
	if slices.ContainsFunc(needed.Remove, func(name string) bool { return !slices.Contains(given.Remove, name) }) {
		flags, actions = append(flags, "--allow-delete "+strings.Join(needed.Remove, ",")), append(actions, "deleting")
	}
	if len(flags) == 0 {
		return nil
	}
	err := fleet.Errorf(fleet.Refused, "nothing was saved: --yes does not confirm %s servers", fleet.JoinAnd(actions))
	if len(needed.Claims) > 0 {
		return err.WithHint("this deletes or strands the volumes of %s: move their data first. To confirm, add %s",
			fleet.JoinTruncated(needed.Claims, 10), strings.Join(flags, " "))
	}
	return err.WithHint("to confirm, add %s", strings.Join(flags, " "))
}

// removals names the records that a plan removes, and then the fields, such as patches.
func removals(plan client.FleetPlan) []string {
	var records, fields []string
	for _, c := range plan.Changes {
		if c.Op == "remove" {
			records = append(records, c.Kind+" "+c.Name)
		}
		for _, f := range c.Fields {
			if f.Old != "" && f.New == "" {
				fields = append(fields, f.Path+" of "+c.Kind+" "+c.Name)
			}
		}
	}
	return append(records, fields...)
}

func addedRemovals(before, after client.FleetPlan) []string {
	shown := map[string]bool{}
	for _, name := range removals(before) {
		shown[name] = true
	}
	return slices.DeleteFunc(removals(after), func(name string) bool { return shown[name] })
}

// reportAppliedFiles says what was saved, and what brings it to the nodes.
func (p *program) reportAppliedFiles(ctx context.Context, c *client.Client, plan client.FleetPlan) error {
	if len(plan.Changes) > 0 {
		p.Notef("saved %s", fleet.FormatCount(len(plan.Changes), "change"))
		p.printOutdatedClusters(ctx, c, plan.Configs)
		for _, u := range plan.Configs.Upgrades {
			p.NoteWrapped(fmt.Sprintf("to roll out the new image to %s: %s", fleet.FormatCount(len(u.Servers), "node"), u.Command))
		}
		for _, a := range plan.Addons {
			if a.Operation != "" {
				p.Notef("applying the add-ons of %s: %s", a.Cluster, fleet.Command("operation logs", a.Operation, "--follow"))
			}
		}
		for _, id := range plan.Operations {
			p.Notef("creating or changing control planes: %s", fleet.Command("operation logs", id, "--follow"))
		}
		p.printFileWarnings(slices.DeleteFunc(slices.Clone(plan.Warnings), func(w client.FileProblem) bool { return w.Hint == "" }))
	}
	if p.Output == "table" {
		return nil
	}
	return p.show(plan, nil)
}

// printOutdatedClusters names the command for each cluster whose nodes differ from the saved settings.
func (p *program) printOutdatedClusters(ctx context.Context, c *client.Client, plan client.Plan) {
	changed, _ := changedNodes(plan)
	if len(changed) == 0 {
		return
	}
	servers, _ := c.Servers(ctx, client.ServerFilter{}) // the save has succeeded either way
	counts := map[string]int{}
	for _, s := range servers.Items {
		if changed[s.ID] && s.Assignment != nil {
			counts[s.Assignment.Cluster.Name]++
		}
	}
	for _, cluster := range slices.Sorted(maps.Keys(counts)) {
		p.NoteWrapped(fmt.Sprintf("to apply it to %s: %s", fleet.FormatCount(counts[cluster], "node"), fleet.Command("cluster apply", cluster)))
		if policy, err := c.Policy(ctx, cluster); err == nil && policy.Apply && !policy.Stopped {
			p.Notef("or let the cluster's policy apply it in a maintenance window")
		}
	}
}
