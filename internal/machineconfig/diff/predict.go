package diff

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Effect describes when a change takes effect on a running node.
type Effect string

// Effects, from least to most disruptive.
const (
	Immediate   Effect = "immediate"    // as soon as it is applied
	Restart     Effect = "restart"      // after Talos restarts the affected services
	AtInstall   Effect = "install"      // when Talos is next installed or upgraded, or the volume is created
	NewObjects  Effect = "new-objects"  // only for Kubernetes objects that do not exist yet
	AfterReboot Effect = "after-reboot" // after the next reboot; the node accepts it but does not reboot
	Reboot      Effect = "reboot"       // the node reboots in mode auto, and rejects the change in mode no-reboot
)

var effectOrder = []Effect{Immediate, Restart, AtInstall, NewObjects, AfterReboot, Reboot}

// Outcome describes how a node applies one change.
type Outcome struct {
	Document string   `json:"document"` // the document's Title
	Path     string   `json:"path,omitempty"`
	Effect   Effect   `json:"effect"`
	Services []string `json:"services,omitempty"` // services that restart
	Reason   string   `json:"why,omitempty"`
}

// Prediction describes how a node applies a whole diff.
type Prediction struct {
	TalosVersion string `json:"talosVersion"`

	// Effect is the most disruptive effect among the outcomes.
	Effect Effect `json:"effect"`

	// Reboots is set if the node reboots in mode auto and rejects the change in mode no-reboot.
	Reboots bool `json:"reboots"`

	// PendingReboot is set if the node accepts the change without a reboot, but part of it takes effect only after the next boot.
	PendingReboot bool `json:"pending"`

	// RefusalReason is the reason why the node would reject the new config in any mode.
	RefusalReason string `json:"refused,omitempty"`

	// FatalReason is the reason why a running node would not survive its next boot. The node would accept the config, so callers must
	// not send it.
	FatalReason string `json:"fatal,omitempty"`

	Services []string  `json:"services,omitempty"` // services that restart
	Outcomes []Outcome `json:"outcomes"`           // one per change in diff order, then the differences in form only
}

// Predict returns how a node running talosVersion applies a diff. It follows that version's reboot check (see tables.go) and the
// behaviour of its controllers. An unknown version is a fleet.Invalid error.
func Predict(d *Diff, talosVersion string) (*Prediction, error) {
	minor, err := parseMinor(talosVersion)
	if err != nil {
		return nil, err
	}

	p := &Prediction{TalosVersion: talosVersion, Effect: Immediate, FatalReason: d.FatalReason, Outcomes: []Outcome{}}
	if d.Incomplete {
		p.RefusalReason = "the new config has no v1alpha1 document (the one with machine: and cluster:)"
	}
	units := slices.Clone(d.V1Alpha1Units)
	for _, doc := range d.Documents {
		for _, c := range doc.Changes {
			o := predictChange(d, &doc, c, minor)
			p.add(o)
			if doc.Kind == v1alpha1Kind {
				units = slices.DeleteFunc(units, func(u string) bool { return u == rebootCheckUnit(c.Field) })
			}
		}
		if len(doc.Changes) == 0 {
			p.add(predictChange(d, &doc, Change{}, minor))
		}
	}

	for _, unit := range units {
		if !appliesWithoutReboot(unit, minor) {
			p.add(Outcome{
				Document: (&Document{Kind: v1alpha1Kind}).Title(), Path: unit, Effect: Reboot,
				Reason: "only the format differs (ordering, or empty instead of unset), which Talos before v1.14 treats as a change",
			})
		}
	}
	return p, nil
}

// NeedsReboot reports whether the change needs a reboot to take full effect.
func (p *Prediction) NeedsReboot() bool { return p.Reboots || p.PendingReboot }

func (p *Prediction) add(o Outcome) {
	p.Outcomes = append(p.Outcomes, o)
	if slices.Index(effectOrder, o.Effect) > slices.Index(effectOrder, p.Effect) {
		p.Effect = o.Effect
	}
	p.Reboots = p.Reboots || o.Effect == Reboot
	p.PendingReboot = p.PendingReboot || o.Effect == AfterReboot
	if p.Reboots {
		p.PendingReboot = false // the reboot applies it
	}
	p.Services = lists.Union(p.Services, o.Services)
}

// parseMinor returns 13 for v1.13.9, v1.13 and 1.13.0-alpha.1.
func parseMinor(version string) (int, error) {
	v, err := fleet.ParseVersion(version)
	if err != nil || v.Major != 1 {
		return 0, fleet.Errorf(fleet.Invalid, "Talos version %q: not a 1.x version", version).WithHint("use a version like v1.14.1")
	}
	if v.Minor < oldestMinor {
		return 0, fleet.Errorf(fleet.Invalid, "Talos version %q: predicting a change requires v1.%d or later", version, oldestMinor)
	}
	return int(v.Minor), nil
}

func predictChange(d *Diff, doc *Document, c Change, minor int) Outcome {
	o := Outcome{Document: doc.Title(), Path: c.Path, Effect: Immediate}
	rule, found := findRule(doc.Kind, c.Field, c.Op, minor)
	if found && !(rule.existingOnly && doc.Op != Changed) {
		o.Effect, o.Services, o.Reason = rule.effect, rule.services, rule.reason
		if rule.controlPlaneOnly && d.MachineType == "worker" {
			o.Effect, o.Services, o.Reason = Immediate, nil, "not used on workers"
		}
		if doc.Kind == "ExtensionServiceConfig" {
			o.Services = []string{"ext-" + doc.Name}
		}
	}
	if doc.Kind == v1alpha1Kind && doc.Op == Changed && !(appliesWithoutReboot(rebootCheckUnit(c.Field), minor) && !d.parentUnitDiffers(rebootCheckUnit(c.Field), minor)) {
		o.Effect, o.Services, o.Reason = Reboot, nil, "Talos "+fleet.FormatMinor(minor)+" requires a reboot to apply it"
	}
	return o
}

// parentUnitDiffers reports whether a parent of the unit was added or removed as a whole. Exceptions for its children then do not apply.
func (d *Diff) parentUnitDiffers(unit string, minor int) bool {
	return slices.ContainsFunc(d.V1Alpha1Units, func(u string) bool {
		return u != unit && strings.HasPrefix(unit, u+".") && !appliesWithoutReboot(u, minor)
	})
}

// findRule returns the most specific rule that covers the field.
func findRule(kind, field string, op Op, minor int) (best effectRule, found bool) {
	for _, r := range effectRules {
		if r.kind != kind || minor < r.since || r.until != 0 && minor > r.until || r.op != "" && r.op != op || !containsField(r.field, field) {
			continue
		}
		if !found || len(r.field) > len(best.field) || len(r.field) == len(best.field) && r.op != "" {
			best, found = r, true
		}
	}
	return best, found
}

func containsField(parent, child string) bool {
	return parent == "" || child == parent || strings.HasPrefix(child, parent+".") || strings.HasPrefix(child, parent+"[")
}
