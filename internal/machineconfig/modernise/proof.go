package modernise

import (
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// Verdict is the result of a proof.
type Verdict string

const (
	// Equal means that both patches have the same effect on this version.
	Equal Verdict = "equal"
	// EqualOlder means that this version rejects the old patch, and the new patch does here what the old one does on
	// Proof.Against. That is the nearest version that accepts it, preferably an older one.
	EqualOlder Verdict = "equal-on-older"
	// Differs means that the effects differ; see Proof.Differences.
	Differs Verdict = "differs"
	// Unproven means that no version accepts the old patch, so nothing can be compared; see Proof.Problem.
	Unproven Verdict = "unproven"
	// Refused means that the library rejects the new patch; see Proof.Problem.
	Refused Verdict = "refused"
)

// Proof compares the effects of the old and the new patch on a control plane and a worker. It uses the interfaces through which
// Talos itself reads a config.
type Proof struct {
	Verdict     Verdict      `json:"verdict"`
	Against     string       `json:"against,omitempty"` // version used for the old patch, such as v1.11; empty if it is the target version
	Roles       []fleet.Role `json:"roles"`             // the roles compared; other roles reject the old patch on every version
	Differences []Difference `json:"differences,omitempty"`
	Problem     string       `json:"problem,omitempty"`
}

// String returns the verdict for display: equal, equal-on-1.11, differs, unproven or refused.
func (p Proof) String() string {
	if p.Verdict == EqualOlder {
		return "equal-on-" + strings.TrimPrefix(p.Against, "v")
	}
	return string(p.Verdict)
}

// Difference is one setting whose effect differs. Secret values are hidden.
type Difference struct {
	Role   fleet.Role `json:"role"`
	Path   string     `json:"path,omitempty"` // in the library's terms, such as K8sKubeletConfig.ExtraMounts
	Old    string     `json:"old,omitempty"`  // empty if unset
	New    string     `json:"new,omitempty"`
	Reason string     `json:"why,omitempty"` // if known
}

func parseSupportedMinor(version string) (int, error) {
	v, ok := fleet.ParseMinor(version)
	if !ok {
		return 0, fleet.Errorf(fleet.Invalid, "invalid Talos version %q", version).WithHint("use a version like v1.14.1")
	}
	minor, newest := int(v.Minor), newestMinor()
	if v.Major != 1 || minor < oldestMinor || minor > newest {
		return 0, fleet.Errorf(fleet.Invalid, "Talos version %q is not supported", version).
			WithHint("use v1.%d to v1.%d", oldestMinor, newest)
	}
	return minor, nil
}

// formatValidationErrors joins the library's errors into one line. It drops deprecations, because nodes accept those fields and
// the library does not know since which version they are deprecated.
func formatValidationErrors(err error) string {
	if err == nil {
		return ""
	}
	var parts []string
	for line := range strings.Lines(err.Error()) {
		line = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(line), "* "))
		if line == "" || strings.HasSuffix(line, "occurred:") || strings.Contains(line, "is deprecated") {
			continue
		}
		parts = append(parts, line)
	}
	return strings.Join(parts, "; ")
}

// prover compares an old and a new patch.
type prover struct {
	minor      int
	opts       Options
	oldPatch   string
	res        *Result
	kubernetes string
}

func prove(old string, res *Result, minor int, o Options) Proof {
	kubernetes := o.KubernetesVersion
	if kubernetes == "" {
		kubernetes = defaultKubernetes
	}
	if err := machineconfig.CheckSubstitution(old, o.Variables); err != nil {
		return Proof{Verdict: Unproven, Problem: err.Error()}
	}
	vars, guessed := machineconfig.SampleValues(old, o.Variables, kubernetes)
	p := &prover{minor: minor, opts: o, oldPatch: machineconfig.SubstituteText(old, vars), kubernetes: kubernetes}
	if limit := p.exceededCopyLimit(); limit != nil {
		return Proof{Verdict: Unproven, Problem: limit.Error()}
	}
	filled := *res
	filled.Text, filled.ControlPlane = machineconfig.SubstituteText(res.Text, vars), machineconfig.SubstituteText(res.ControlPlane, vars)
	p.res = &filled

	roles := []fleet.Role{fleet.ControlPlane, fleet.Worker}
	if o.Role != "" {
		roles = []fleet.Role{o.Role}
	}
	out := Proof{Verdict: Unproven}
	for _, role := range roles {
		if out = mergeProofs(out, p.proveForRole(role)); out.Verdict == Refused {
			break
		}
	}

	if out.Problem != "" && len(guessed) > 0 {
		for i, name := range guessed {
			guessed[i] = name + "=" + vars[name]
		}
		out.Problem += " (tried with " + strings.Join(guessed, ", ") + ")"
	}
	return out
}

// mergeProofs combines the proofs of two roles and keeps the worse verdict. It ignores an Unproven role if the other could be compared.
func mergeProofs(a, b Proof) Proof {
	if a.Verdict == Unproven {
		return b
	}
	if b.Verdict == Unproven {
		return a
	}
	rank := []Verdict{Equal, EqualOlder, Differs, Refused}
	out := a
	if slices.Index(rank, b.Verdict) > slices.Index(rank, a.Verdict) {
		out = b
	}
	out.Against = a.Against
	if minorA, minorB := fleet.Minor(a.Against), fleet.Minor(b.Against); minorA == 0 || minorB != 0 && minorB < minorA {
		out.Against = b.Against
	}
	out.Roles = append(slices.Clone(a.Roles), b.Roles...)
	out.Differences = append(slices.Clone(a.Differences), b.Differences...)
	return out
}

func (p *prover) proveForRole(role fleet.Role) Proof {
	base, err := getBase(p.minor, role, p.kubernetes)
	if err != nil {
		return Proof{Verdict: Unproven, Problem: err.Error()}
	}

	texts := []string{p.res.Text}
	if role == fleet.ControlPlane {
		texts = append(texts, p.res.ControlPlane)
	}
	oldBase, before, strict, oldErr := p.applyOldOnNearestVersion(role)
	if oldErr != nil {
		return Proof{Verdict: Unproven, Problem: oldErr.Error()}
	}

	after, err := base.applyAndValidate(strict, texts...)
	if unknown := checkNotTooNew(texts[0], p.minor); unknown != nil {
		err = unknown // the library's error is only a consequence of this
	}
	if err != nil {
		return Proof{Verdict: Refused, Problem: err.Error(), Roles: []fleet.Role{role}}
	}

	if !p.res.Changed && oldBase.minor == p.minor { // the text is unchanged
		return Proof{Verdict: Equal, Roles: []fleet.Role{role}}
	}
	return p.compare(oldBase, before, base, after)
}

// applyOldOnNearestVersion applies the old patch on the nearest version that accepts it, older versions first. It prefers a
// version where strict validation passes.
func (p *prover) applyOldOnNearestVersion(role fleet.Role) (oldBase *baseConfig, before config.Provider, strict bool, firstErr error) {
	var minors []int
	for m := p.minor; m >= oldestMinor; m-- {
		minors = append(minors, m)
	}
	for m := p.minor + 1; m <= newestMinor(); m++ {
		minors = append(minors, m)
	}
	for _, strict := range []bool{true, false} {
		for _, minor := range minors {
			oldBase, before, err := p.applyOld(role, minor, strict)
			if err == nil {
				return oldBase, before, strict, nil
			}
			if firstErr == nil {
				firstErr = err
			}
		}
	}
	return nil, nil, false, firstErr
}

func (p *prover) applyOld(role fleet.Role, minor int, strict bool) (oldBase *baseConfig, before config.Provider, err error) {
	if err := checkNotTooNew(p.oldPatch, minor); err != nil {
		return nil, nil, err
	}
	if oldBase, err = getBase(minor, role, p.kubernetes); err != nil {
		return nil, nil, err
	}
	before, err = oldBase.applyAndValidate(strict, p.oldPatch)
	return oldBase, before, err
}

// checkNotTooNew rejects documents and fields that are newer than the minor version. The library accepts them, but a node does not.
func checkNotTooNew(text string, minor int) error {
	for _, f := range schema.Lint([]byte(text), fleet.FormatMinor(minor)) {
		if f.Problem == schema.TooNew {
			return fmt.Errorf("line %d: %s: %s", f.Line, f.Message, f.Hint)
		}
	}
	return nil
}

func (p *prover) compare(oldBase *baseConfig, before config.Provider, targetBase *baseConfig, after config.Provider) Proof {
	role := targetBase.role
	oldView, newView := viewer{role, oldBase.minor}.view(before), viewer{role, targetBase.minor}.view(after)
	addSchematicToView(newView, p.res.Schematic)
	out := Proof{Verdict: Equal, Roles: []fleet.Role{role}}
	if oldBase.minor != targetBase.minor {
		out.Verdict, out.Against = EqualOlder, fleet.FormatMinor(oldBase.minor)
	}
	out.Differences = compareEffects(patchEffect(oldBase.view, oldView), patchEffect(targetBase.view, newView), oldView, newView)
	out.Differences = slices.DeleteFunc(out.Differences, func(d Difference) bool {
		return p.opts.Installed && strings.HasPrefix(d.Path, "Install.")
	})
	for i := range out.Differences {
		out.Differences[i].Role = role
	}
	if len(out.Differences) > 0 {
		out.Verdict = Differs
	}
	return out
}

// exceededCopyLimit tries a patch with copy or move operations once. The proof would reach the limit again for every Talos version.
func (p *prover) exceededCopyLimit() *yamlnode.LimitError {
	if _, copies := machineconfig.References(p.oldPatch); !copies {
		return nil
	}
	base, err := getBase(oldestMinor, fleet.ControlPlane, p.kubernetes)
	if err == nil {
		_, err = base.applyAndValidate(false, p.oldPatch)
	}
	return yamlnode.AsLimit(err)
}
