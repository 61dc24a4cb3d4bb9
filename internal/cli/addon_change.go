package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"sigs.k8s.io/yaml"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/remote/chart"
)

// addonChange is one run of addon install, upgrade, remove or detach.
type addonChange struct {
	*program
	change                        client.AddonChange
	valuesFiles                   []string
	tokenStdin, dryRun, confirmed bool
	wait                          waitFlags
}

// allFlags returns a command with the flags of all four actions.
func (a *addonChange) allFlags() *cobra.Command {
	cmd := &cobra.Command{Long: addonHelp}
	f := cmd.Flags()
	f.StringVar(&a.change.Repository, "repo", "", "URL of the Helm chart repository; not needed for built-in add-ons")
	f.StringVar(&a.change.Chart, "chart", "", "chart name in that repository; default: NAME")
	f.StringVar(&a.change.Version, "version", "", "chart version; default: the installed or recommended one")
	f.StringVarP(&a.change.Namespace, "namespace", "n", "", "namespace of a chart that is not built in; default: NAME")
	f.StringSliceVarP(&a.valuesFiles, "values", "f", nil,
		"values file, or - for stdin; replaces your saved values (repeatable; later files win)")
	f.BoolVar(&a.change.ShareToken, "share-token", false, term.ShareTokenUsage)
	f.BoolVar(&a.tokenStdin, "token-stdin", false, "read a separate Hetzner API token for the cluster from stdin")
	f.BoolVarP(&a.confirmed, "yes", "y", false, "skip the confirmation prompt")
	f.BoolVar(&a.dryRun, "dry-run", false, "only show the changes")
	f.BoolVar(&a.wait.wait, "wait", false, "wait until the change is applied, and the add-on's pods are ready")
	f.DurationVar(&a.wait.timeout, "timeout", 0, "with --wait: exit with 8 after this time; default: 5m")
	must(cmd.MarkFlagFilename("values", "yaml", "yml", "json"))
	return cmd
}

func (a *addonChange) run(ctx context.Context, c *client.Client, args []string) (err error) {
	cluster, name := args[0], args[1]
	if err := fleet.CheckName("add-on", name); err != nil {
		return err
	}
	if a.change.Values, err = a.readValues(); err != nil {
		return err
	}
	if a.tokenStdin {
		if a.change.Token, err = a.readSecret(ctx, "token-stdin", "Hetzner API token for the cluster"); err != nil {
			return err
		}
	}
	plan, err := c.PlanAddon(ctx, cluster, name, a.change)
	if err != nil {
		return err
	}

	diffOut := a.Err // stdout is for the result
	if a.dryRun && a.Output == "table" && a.change.Action != client.AddonDetach {
		diffOut = a.Out
	}
	writeAddonPlan(diffOut, plan)
	if a.dryRun {
		a.noteTokenWarning(plan.TokenWarning)
		return a.showResult(plan)
	}

	if !plan.Unchanged {
		if err := a.confirm(ctx, cluster, plan); err != nil {
			return err
		}
		a.change.Plan, a.change.ShareToken = plan.ID, plan.TokenWarning != ""
		if plan, err = c.ChangeAddon(ctx, cluster, name, a.change); err != nil {
			return err
		}
	}
	err = a.awaitChange(ctx, c, cluster, &plan)
	return errors.Join(err, a.showResult(plan))
}

func (a *addonChange) awaitChange(ctx context.Context, c *client.Client, cluster string, plan *client.AddonPlan) error {
	a.wait.since, a.wait.timeout = time.Now(), cmp.Or(a.wait.timeout, addonReadyTimeout)
	if err := a.follow(ctx, c, cluster, *plan); err != nil || !a.wait.wait {
		return err
	}
	return a.awaitReady(ctx, c, cluster, &plan.Addon)
}

// readValues merges the values files as Helm does. A single file keeps its comments.
func (a *addonChange) readValues() (*string, error) {
	if !a.cmd.Flags().Changed("values") {
		return nil, nil
	}
	if len(a.valuesFiles) == 0 {
		return nil, &term.UsageError{Text: "--values: the file name is empty", Hint: "pass a file, or - for stdin"}
	}
	var merged map[string]any
	for _, path := range a.valuesFiles {
		text, err := a.readFlagFile("values", path)
		if err != nil {
			return nil, err
		}
		if path == stdinName && text == "" { // a failed command in a pipe must not remove the saved values
			return nil, &term.UsageError{Text: "--values: stdin is empty", Hint: "to remove your values, pass an empty file"}
		}
		if _, err := fleetfile.Decode(path, []byte(text)); err != nil {
			return nil, err
		}
		values, err := chart.ParseValues(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if len(a.valuesFiles) == 1 {
			return &text, nil
		}
		merged = loader.MergeMaps(merged, values)
	}
	text, err := yaml.Marshal(merged)
	return new(string(text)), err
}

func (a *addonChange) confirm(ctx context.Context, cluster string, plan client.AddonPlan) error {
	if err := a.ConfirmTokenSharing(ctx, plan.TokenWarning, a.change.ShareToken); err != nil || a.confirmed {
		return err
	}
	if !a.IsInteractive() {
		return fleet.Errorf(fleet.Refused, "nothing was changed: confirmation required, but there is no terminal").
			WithHint("add --yes to confirm")
	}
	return a.ConfirmYes(ctx, addon.DescribeChange(a.change.Action, plan.Addon.Name, cluster)+"?")
}

// follow says what happens after the save. With --wait, it updates the plan's operation until that has ended.
func (a *addonChange) follow(ctx context.Context, c *client.Client, cluster string, plan client.AddonPlan) error {
	switch {
	case a.change.Action == client.AddonDetach:
		a.Notef("add-on %s detached", plan.Addon.Name)
	case plan.Operation != nil:
		dialog := *a.program
		if a.Output != "table" { // the result is the plan
			dialog.Out, dialog.Output = io.Discard, "json"
		}
		ops := []progress.Operation{{Operation: *plan.Operation}}
		err := dialog.awaitAndShow(ctx, c, ops, a.wait)
		*plan.Operation = ops[0].Operation
		return err
	case !plan.Unchanged:
		a.Notef("saved; check its state: %s", fleet.Command("addon list", cluster))
	}
	return nil
}

// addonReadyTimeout is Helm's default.
const addonReadyTimeout = 5 * time.Minute

// awaitReady updates an add-on until its workloads are ready, or it is removed.
func (a *addonChange) awaitReady(ctx context.Context, c *client.Client, cluster string, current *client.Addon) error {
	name := current.Name
	for shown := ""; ; {
		l, err := c.Addons(ctx, cluster)
		if err != nil {
			return err
		}
		*current = client.Addon{Name: name, State: client.AddonAvailable}
		if i := slices.IndexFunc(l.Items, func(a client.Addon) bool { return a.Name == name }); i >= 0 {
			*current = l.Items[i]
		}

		isDone := current.State == client.AddonInstalled && len(current.Problems) == 0
		if addon.EndsManagement(a.change.Action) {
			isDone = !current.IsManaged()
		}
		timedOut := time.Since(a.wait.since) > a.wait.timeout
		switch cause := cmp.Or(strings.Join(current.Problems, "; "), "it is "+current.State); {
		case isDone:
			return nil
		case current.State == client.AddonFailed, timedOut:
			return fleet.Errorf(fleet.Unavailable, "add-on %s is not ready: %s", name, cause).
				WithHint("the change stays saved; watch it: %s", fleet.Command("addon list", cluster))
		case cause != shown:
			shown = cause
			a.Notef("waiting for %s: %s", name, term.StripControlChars(cause))
		}
		if !wait.Sleep(ctx, time.Second) {
			return context.Cause(ctx)
		}
	}
}

// showResult prints the plan for -o json and -o yaml. As text, only a detach has a result: its values.
func (a *addonChange) showResult(plan client.AddonPlan) error {
	if a.Output != "table" {
		return a.show(plan, nil)
	}
	if a.change.Action != client.AddonDetach {
		return nil
	}
	_, err := io.WriteString(a.Out, plan.HelmValues)
	a.Notef("\nTo manage it with Helm, save the values as %s, and run:\n  %s",
		addon.ValuesFile(plan.Addon.Name), addon.HelmCommand(plan.Addon))
	return err
}

func writeAddonPlan(w io.Writer, plan client.AddonPlan) {
	writeIndented(w, "", addon.DescribeSource(plan.Addon.AddonSource))
	for _, line := range addon.DiffLines(plan.Objects) {
		fmt.Fprintln(w, term.StripControlChars(line))
	}
	for _, note := range slices.Concat(plan.Addon.Warnings, plan.Notes) {
		writeIndented(w, "", note)
	}
	if plan.Unchanged {
		fmt.Fprintln(w, "No changes.")
	} else if len(plan.Objects) == 0 {
		fmt.Fprintln(w, "No Kubernetes object changes.")
	}
	fmt.Fprintln(w)
}

// noteTokenWarning tells the user of a dry run that the change will need consent.
func (p *program) noteTokenWarning(warning string) {
	if warning != "" {
		p.NoteWrapped(warning + " Confirm this at the prompt, or with --share-token.")
	}
}
