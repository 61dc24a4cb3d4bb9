package records

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// PatchLint is what a Talos version would refuse or ignore in a cluster's patches. The zero value has no findings.
type PatchLint struct {
	Talos            string
	Problem          string // why the patches could not be checked
	Broken, Warnings []patches.BrokenGroup
	Patches          []patches.PatchLint
}

// LintPatches checks a cluster's patches against a Talos version. It renders the machine config of every server.
func (s *Site) LintPatches(ctx context.Context, clusterID, talos string) PatchLint {
	lint, err := s.Manager.LintUpgrade(ctx, clusterID, talos)
	if err != nil {
		return PatchLint{Talos: talos, Problem: page.ErrorNotice(err).Text}
	}
	return PatchLint{Talos: lint.To, Broken: lint.Broken, Warnings: lint.Warnings, Patches: lint.Patches}
}

// PatchLintPart returns the live part that shows lint. It is hidden if there is nothing to report.
func PatchLintPart(lint PatchLint) page.Part { return page.NewPart("patch-lint", lint, patchLintCard) }

func (l PatchLint) isEmpty() bool {
	return l.Problem == "" && len(l.Broken)+len(l.Warnings)+len(l.Patches) == 0
}

func findingStatus(f patches.PatchFinding) page.Status {
	if f.Severity == "error" {
		return page.Status{Tone: page.Broken, Label: "Rejected"}
	}
	return page.Status{Tone: page.Attention, Label: "Warning"}
}

// describeRewrite says whether the manager can update the patch.
func describeRewrite(p patches.PatchLint) string {
	switch {
	case p.Modernise == "equal" || p.Modernise == "equal-on-older":
		return "It can be migrated with no change in behavior."
	case p.Modernise == "differs":
		return "It can be migrated. You can review the differences first."
	case p.Modernise == "" && p.Problem == "":
		return "It needs no migration."
	}
	return "Migrate it manually: " + p.Problem
}
