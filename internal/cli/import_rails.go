package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/rails"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

func (p *program) importRailsCommand() *cobra.Command {
	var file string
	imp := app.RailsImport{Getenv: os.Getenv}
	cmd := &cobra.Command{
		Use: "rails", Short: "Import the database of the Ruby on Rails Talos Manager", Args: expectArgs(),
		Long: `Import the database of the Ruby on Rails Talos Manager, and adopt its nodes. Nodes are not changed, and
rules are imported disabled.

Run it on the manager's host, with the settings of serve and the application's AR_ENCRYPTION_PRIMARY_KEY and
AR_ENCRYPTION_KEY_DERIVATION_SALT. It writes to the database that serve would use. In the application's own Postgres, it
adds a schema and leaves the old tables untouched. Only missing records are added, so it is safe to rerun. If a record
cannot be imported, the import continues and exits with 3.`,
		Example: `  talos-manager import rails --dry-run
  talos-manager import rails
  talos-manager import rails --from storage/production.sqlite3`,
	}
	addSettingFlags(cmd, &file, "data-dir", "database-url", "seal-key", "seal-key-file", "seal-key-command")
	f := cmd.Flags()
	f.StringVar(&imp.From, "from", "", "the application's Postgres URL or SQLite file; default: DATABASE_URL, or storage/production.sqlite3")
	f.BoolVar(&imp.DryRun, "dry-run", false, "only show what would be imported, and which nodes are reachable")

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		settings, err := app.Read(givenSettingFlags(f), os.Getenv, file)
		if err != nil {
			return err
		}
		r, err := app.ImportRails(cmd.Context(), settings, app.Options{Version: p.build.Version, Dial: testHookDial}, imp)
		if err != nil {
			return err
		}
		if p.Output != "table" {
			if err := p.show(r, nil); err != nil {
				return err
			}
			return missingRecordsError(r)
		}
		p.printRailsImport(r)
		p.printRailsSummary(r, imp.DryRun, describeDataLocation(settings))
		return missingRecordsError(r)
	}
	return cmd
}

// missingRecordsError keeps a partial import from passing for a whole one.
func missingRecordsError(r rails.Result) error {
	missing := slices.DeleteFunc(slices.Clone(r.Notes), func(n rails.Note) bool { return !n.Missing })
	if len(missing) == 0 {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "%s cannot be imported", fleet.FormatCount(len(missing), "other record")).
		WithHint("keep the old database. Fix the listed problems in the application, and run the import again")
}

func (p *program) printRailsImport(r rails.Result) {
	p.printRecordChanges(r.Plan.Changes)
	writeRuleMatches(p.Out, r.Plan.Rules)
	for _, a := range r.Accounts {
		text := fmt.Sprintf("* account %s includes %s", a.Name, fleet.FormatCount(a.Servers, "server"))
		if len(a.VSwitches) > 0 {
			text += " and the vSwitch " + strings.Join(a.VSwitches, ", ")
		}
		if a.Problem != "" {
			text += ", as the application last saw them. The sync failed: " + a.Problem
		}
		writeIndented(p.Out, "", text)
	}
	if len(r.Plan.Changes) > 0 {
		writeIndented(p.Out, "", "* installer images and Kubernetes versions of configs, and disks and UUIDs of servers, are not imported: they are read from the nodes")
	}
	for _, n := range r.Notes {
		p.printRailsNote("", "* "+n.Text, n.Hint)
	}
	p.printFileWarnings(r.Plan.Warnings)

	for _, c := range r.Clusters {
		p.printRailsCluster(c)
	}
}

func (p *program) printRailsNote(indent, text, hint string) {
	writeIndented(p.Out, indent, text)
	if hint != "" {
		writeIndented(p.Out, indent+"  ", "hint: "+hint)
	}
}

func (p *program) printRailsCluster(c rails.Cluster) {
	running := slices.DeleteFunc(slices.Clone(c.Nodes), func(n rails.Node) bool { return n.Problem != "" })
	fmt.Fprintln(p.Out)
	if len(running) == 0 {
		writeIndented(p.Out, "", fmt.Sprintf("Cluster %s: no nodes were adopted, so Talos %s and Kubernetes %s are assumed.", c.Name, c.Talos, c.Kubernetes))
	} else {
		names := term.SummarizeNames(lists.Map(running, func(n rails.Node) string { return n.Name }))
		writeIndented(p.Out, "", fmt.Sprintf("Cluster %s runs Talos %s and Kubernetes %s on %s: %s", c.Name, c.Talos, c.Kubernetes, fleet.FormatCount(len(running), "node"), names))
	}

	if len(c.Silent) > 0 {
		p.printRailsNote("  ", "No node is reachable on "+term.SummarizeNames(c.Silent),
			"if they are running, open port 50000 to the manager, then run: "+fleet.Command("cluster adopt", c.Name, "--leave-settings").String())
	}
	failed := slices.DeleteFunc(slices.Clone(c.Nodes), func(n rails.Node) bool { return n.Problem == "" })
	for _, n := range failed[:min(len(failed), maxPlanItems)] {
		p.printRailsNote("  ", n.Server+": "+n.Problem, n.Hint)
	}
	if len(failed) > maxPlanItems {
		fmt.Fprintf(p.Out, "  and %d more; -o yaml shows all\n", len(failed)-maxPlanItems)
	}

	if len(c.Differences) > 0 {
		fmt.Fprintln(p.Out, "  Nodes differ from the imported config (+ only on the node, - missing from it):")
	}
	for _, text := range c.Differences[:min(len(c.Differences), maxPlanItems)] {
		fmt.Fprintln(p.Out, "    "+strings.ReplaceAll(term.StripControlChars(text), "\n", "\n    "))
	}
	if len(c.Differences) > maxPlanItems {
		fmt.Fprintf(p.Out, "    and %d more; -o yaml shows all\n", len(c.Differences)-maxPlanItems)
	}
}

func (p *program) printRailsSummary(r rails.Result, dryRun bool, location string) {
	records := fleet.FormatCount(len(r.Plan.Changes), "record")
	p.Notef("")
	switch {
	case dryRun:
		p.NoteWrapped(records + " would be imported into " + location + ". Nothing was written.")
	case len(r.Plan.Changes) == 0:
		p.NoteWrapped("all records already exist in " + location)
	default:
		p.NoteWrapped(fmt.Sprintf("imported %s into %s. Nodes were not changed. Start the manager with the same settings, and check for config drift: %s",
			records, location, fleet.Command("plan", "", "--running")))
	}
}
