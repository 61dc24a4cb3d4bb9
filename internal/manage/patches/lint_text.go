package patches

import (
	"cmp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// CheckLintable rejects a version that is invalid or that package schema does not cover.
func CheckLintable(version string) error {
	minor := strings.TrimPrefix(strings.TrimSpace(version), "v")
	if parts := strings.Split(minor, "."); len(parts) == 3 {
		minor = parts[0] + "." + parts[1]
	}
	known := schema.Versions()
	if !slices.Contains(known, "v"+minor) {
		return fleet.Errorf(fleet.Invalid, "this release does not support Talos %q", version).
			WithHint("it supports %s to %s; use %s, for example", known[0], known[len(known)-1], machineconfig.NewestTalos())
	}
	return nil
}

// Lint checks a patch or machine config by itself. If fromVersion is set, it returns only the findings that an upgrade from
// that version adds. An empty kubernetes means the default of talosVersion.
func Lint(text, talosVersion, kubernetes, fromVersion string) ([]schema.Finding, error) {
	for _, v := range []string{talosVersion, cmp.Or(fromVersion, talosVersion)} {
		if err := CheckLintable(v); err != nil {
			return nil, err
		}
	}
	if kubernetes != "" {
		if err := machineconfig.CheckVersions(talosVersion, kubernetes); err != nil {
			return nil, err
		}
	}
	text = string(incoming.ExtractConfig([]byte(text)))
	if wrongType := machineconfig.LintFileType([]byte(text)); wrongType != nil {
		return wrongType, nil
	}
	found := machineconfig.LintWithKubernetes([]byte(text), talosVersion, kubernetes)
	if fromVersion != "" {
		found = machineconfig.LintUpgrade([]byte(text), fromVersion, talosVersion, kubernetes)
	}
	return redactFindings(text, found), nil
}

// LintSchemaOnly is like Lint without the checks that need a rendered config. It is for callers that also try the save.
func LintSchemaOnly(text, talosVersion string) ([]schema.Finding, error) {
	if err := CheckLintable(talosVersion); err != nil {
		return nil, err
	}
	text = string(incoming.ExtractConfig([]byte(text)))
	if wrongType := machineconfig.LintFileType([]byte(text)); wrongType != nil {
		return wrongType, nil
	}
	return redactFindings(text, schema.Lint([]byte(text), talosVersion)), nil
}

func redactFindings(text string, found []schema.Finding) []schema.Finding {
	redactor := textRedactor(text)
	for i := range found {
		found[i] = found[i].Redact(redactor.String)
	}
	return found
}

// ModerniseText rewrites a patch by itself. The changes, notes and proof are redacted, but the texts keep their secrets.
func ModerniseText(text, talosVersion string, o modernise.Options) (*modernise.Result, error) {
	text = string(incoming.ExtractConfig([]byte(text)))
	if err := machineconfig.CheckFileType([]byte(text)); err != nil {
		return nil, err
	}
	redactor := textRedactor(text)
	result, err := modernise.Rewrite(text, talosVersion, o)
	if err != nil {
		return nil, redactor.Error(err)
	}
	redactResult(redactor, result)
	return result, nil
}

func textRedactor(text string) *diff.Redactor {
	var secrets redact.SecretSet
	secrets.AddPatch(strings.TrimSpace(text))
	return secrets.Redactor()
}

// redactResult redacts the changes, notes and proof of a rewrite, but not its texts.
func redactResult(redactor *diff.Redactor, r *modernise.Result) {
	for i := range r.Changes {
		c := &r.Changes[i]
		c.Path, c.Why = redactor.String(c.Path), redactor.String(c.Why)
		for j := range c.To {
			c.To[j] = redactor.String(c.To[j])
		}
	}
	for i := range r.Notes {
		r.Notes[i].Path, r.Notes[i].Text = redactor.String(r.Notes[i].Path), redactor.String(r.Notes[i].Text)
	}
	for i := range r.Proof.Differences {
		d := &r.Proof.Differences[i]
		d.Path, d.Old, d.New, d.Reason = redactor.String(d.Path), redactor.String(d.Old), redactor.String(d.New), redactor.String(d.Reason)
	}
	r.Proof.Problem = redactor.String(r.Proof.Problem)
}
