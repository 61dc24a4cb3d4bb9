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
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
	"github.com/talos-manager/talos-manager/internal/redact"
)

// CheckLintable refuses what is no Talos version, or one whose documents and fields this program does not know.
func CheckLintable(version string) error {
	minor := strings.TrimPrefix(strings.TrimSpace(version), "v")
	if parts := strings.Split(minor, "."); len(parts) == 3 {
		minor = parts[0] + "." + parts[1]
	}
	known := schema.Versions()
	if !slices.Contains(known, "v"+minor) {
		return fleet.Errorf(fleet.Invalid, "this program does not know Talos %q", version).
			WithHint("it knows %s to %s; use %s, for example", known[0], known[len(known)-1], machineconfig.NewestTalos())
	}
	return nil
}

// Lint looks at a text by itself: a patch or a machine config. With from, only what an upgrade from that version would
// find is listed. An empty kubernetes is the version that Talos brings.
func Lint(text, talosVersion, kubernetes, from string) ([]schema.Finding, error) {
	for _, v := range []string{talosVersion, cmp.Or(from, talosVersion)} {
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
	found := machineconfig.LintWithKubernetes([]byte(text), talosVersion, kubernetes)
	if from != "" {
		found = machineconfig.LintUpgrade([]byte(text), from, talosVersion, kubernetes)
	}
	return hideFindings(text, found), nil
}

// LintText is Lint without what only shows in a whole config: for who tries the save besides.
func LintText(text, talosVersion string) ([]schema.Finding, error) {
	if err := CheckLintable(talosVersion); err != nil {
		return nil, err
	}
	text = string(incoming.ExtractConfig([]byte(text)))
	if is := machineconfig.LintFileType([]byte(text)); is != nil {
		return is, nil
	}
	return hideFindings(text, schema.Lint([]byte(text), talosVersion)), nil
}

func hideFindings(text string, found []schema.Finding) []schema.Finding {
	hidden := textRedactor(text)
	for i := range found {
		found[i] = hideFinding(hidden, found[i])
	}
	return found
}

// Modern rewrites a text by itself. What it says about it holds no secret; the texts do, as the one given.
func Modern(text, talosVersion string, o modernise.Options) (*modernise.Result, error) {
	text = string(incoming.ExtractConfig([]byte(text)))
	if err := incoming.CheckConfigFileType([]byte(text)); err != nil {
		return nil, err
	}
	hidden := textRedactor(text)
	made, err := modernise.Rewrite(text, talosVersion, o)
	if err != nil {
		return nil, hidden.Error(err)
	}
	hideResult(hidden, made)
	return made, nil
}

func textRedactor(text string) *diff.Redactor {
	var k redact.Secrets
	k.Patch(strings.TrimSpace(text))
	return k.Redactor()
}

// hideResult takes secrets out of all that is said about a rewriting. Its texts are left as they are.
func hideResult(hidden *diff.Redactor, r *modernise.Result) {
	for i := range r.Changes {
		c := &r.Changes[i]
		c.Path, c.Why = hidden.String(c.Path), hidden.String(c.Why)
		for j := range c.To {
			c.To[j] = hidden.String(c.To[j])
		}
	}
	for i := range r.Notes {
		r.Notes[i].Path, r.Notes[i].Text = hidden.String(r.Notes[i].Path), hidden.String(r.Notes[i].Text)
	}
	for i := range r.Proof.Differences {
		d := &r.Proof.Differences[i]
		d.Path, d.Old, d.New, d.Reason = hidden.String(d.Path), hidden.String(d.Old), hidden.String(d.New), hidden.String(d.Reason)
	}
	r.Proof.Problem = hidden.String(r.Proof.Problem)
}
