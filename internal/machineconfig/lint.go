package machineconfig

import (
	"cmp"
	"context"
	"crypto/sha256"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// Lint calls LintWithKubernetes with the default Kubernetes version of talosVersion.
func Lint(text []byte, talosVersion string, allPatches ...Patch) []schema.Finding {
	return LintWithKubernetes(text, talosVersion, "", allPatches...)
}

// LintWithKubernetes checks a patch or a complete config the way a save does. It reports schema findings, and problems that
// appear only in a rendered config. A patch is rejected if it suits neither a control plane nor a worker on its own.
//
// An empty kubernetesVersion means the default of talosVersion. allPatches is the set of patches that apply together, including
// text; findings that disappear in that combination are dropped.
func LintWithKubernetes(text []byte, talosVersion, kubernetesVersion string, allPatches ...Patch) []schema.Finding {
	if wrongType := LintFileType(text); wrongType != nil {
		return wrongType
	}
	found := schema.Lint(text, talosVersion)
	if _, err := parseContract(talosVersion); err != nil || slices.ContainsFunc(found, isError) {
		return found
	}
	if IsCompleteConfig(text) {
		return mergeFindings(found, lintCompleteConfig(text, talosVersion))
	}

	kubernetesVersion = cmp.Or(KubernetesRelease(kubernetesVersion), DefaultKubernetesFor(talosVersion))
	alone := lintPatches(talosVersion, kubernetesVersion, Patch{Text: string(text)})
	if len(alone) == 0 || len(allPatches) == 0 {
		return mergeFindings(found, alone)
	}
	together := lintPatches(talosVersion, kubernetesVersion, allPatches...)
	if slices.ContainsFunc(together, isError) {
		return mergeFindings(found, alone)
	}
	return mergeFindings(found, slices.DeleteFunc(alone, func(f schema.Finding) bool {
		return !slices.ContainsFunc(together, func(t schema.Finding) bool { return t.Message == f.Message })
	}))
}

// LintFileType returns a finding that has the error of CheckFileType, or nil.
func LintFileType(text []byte) []schema.Finding {
	if err := CheckFileType(text); err != nil {
		return []schema.Finding{errorToFinding(err)}
	}
	return nil
}

// LintUpgrade returns the findings for toTalos that do not occur for fromTalos. A Talos upgrade keeps the Kubernetes version, so
// an empty kubernetes means the default of fromTalos, provided that toTalos supports it.
func LintUpgrade(text []byte, fromTalos, toTalos, kubernetes string) []schema.Finding {
	if wrongType := LintFileType(text); wrongType != nil {
		return wrongType
	}
	if fromDefault := DefaultKubernetesFor(fromTalos); kubernetes == "" && CheckVersions(toTalos, fromDefault) == nil {
		kubernetes = fromDefault
	}
	existing := LintWithKubernetes(text, fromTalos, kubernetes)
	return slices.DeleteFunc(LintWithKubernetes(text, toTalos, kubernetes), func(f schema.Finding) bool {
		return slices.ContainsFunc(existing, func(n schema.Finding) bool {
			return n.Line == f.Line && n.Column == f.Column && n.Problem == f.Problem && n.Path == f.Path && n.Severity == f.Severity
		})
	})
}

func isError(f schema.Finding) bool { return f.Severity == schema.Error }

// mergeFindings adds the findings from rendering to the schema's findings. If the schema already reports the same conflict, that
// finding becomes an error instead.
func mergeFindings(fromSchema, fromRender []schema.Finding) []schema.Finding {
	for _, r := range fromRender {
		i := slices.IndexFunc(fromSchema, func(f schema.Finding) bool {
			return f.Problem == schema.Conflict && (f.Line == r.Line || r.Path != "" && strings.HasPrefix(f.Path, r.Path+"."))
		})
		if i < 0 || !isError(r) {
			fromSchema = append(fromSchema, r)
			continue
		}
		fromSchema[i].Severity = schema.Error
		if fromSchema[i].Path == "" || fromSchema[i].Path == "machine.install" { // the message from rendering is more specific
			fromSchema[i].Message, fromSchema[i].Hint = r.Message, cmp.Or(r.Hint, fromSchema[i].Hint)
		}
	}
	for i, f := range fromSchema {
		if f.Path == "machine.install.extraKernelArgs" && slices.ContainsFunc(fromSchema, isError) {
			fromSchema[i].Hint = "put the arguments in the schematic (customization.extraKernelArgs)"
		}
	}
	slices.SortStableFunc(fromSchema, func(a, b schema.Finding) int { return a.Line - b.Line })
	return fromSchema
}

// lintSecrets returns the throwaway secrets of the example cluster that patches are linted against.
var lintSecrets = sync.OnceValues(func() ([]byte, error) { return QuickSecrets(NewestTalos(), time.Unix(1_700_000_000, 0)) })

// lintPatches renders a control plane and a worker config and returns their findings. It ignores one role's findings if the
// patches appear to be meant for the other role.
func lintPatches(talos, kubernetes string, patches ...Patch) (found []schema.Finding) {
	secrets, err := lintSecrets()
	if err != nil {
		return nil
	}
	wrongRole := 0
	for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
		in := Input{
			Server: "example", ClusterName: "example", Endpoint: "https://203.0.113.1:6443", Secrets: secrets, Role: role,
			TalosVersion: talos, KubernetesVersion: kubernetes, InstallImage: InstallImage(talos), Variables: Variables{},
		}
		var guessed []string
		for _, p := range patches {
			in.Patches = append(in.Patches, p)
			values, names := SampleValues(p.Text, nil, in.KubernetesVersion)
			guessed = append(guessed, names...)
			for name, value := range values {
				if variableName.MatchString(name) { // other names cannot have a value
					in.Variables[name] = value
				}
			}
		}
		in.Variables["hostname"] = "example"
		all := lintWithGuessedVariables(&in, guessed)
		if slices.ContainsFunc(all, func(f schema.Finding) bool { return isWrongRoleError(f.Message) }) {
			if wrongRole++; wrongRole == 1 {
				continue
			}
		}
		found = lists.Union(found, all)
	}

	return found
}

// isWrongRoleError reports whether an error may mean that the patch is for the other role. Control planes have more fields that
// a patch can change or delete.
func isWrongRoleError(text string) bool {
	return slices.ContainsFunc([]string{
		"control plane machines", "non-controlplane nodes", "does not exist in this config", "nothing of this name to delete",
	}, func(phrase string) bool { return strings.Contains(text, phrase) })
}

// anyNode stands in for the server during linting. It counts as running, because more checks apply to a node that has joined.
var anyNode = Node{Joined: true}

// lint returns the errors that prevent rendering, or else the warnings that apply on any node.
func (rd *renderer) lint(in *Input) (found []schema.Finding) {
	r, err := rd.newRendering(in, sha256.Sum256(in.Secrets))
	if err != nil {
		return []schema.Finding{errorToFinding(err)}
	}
	ctx, d := context.Background(), r.baseDocuments()
	for i, s := range r.steps {
		if err := s.apply(d); err != nil {
			err = r.diagnoseStepError(ctx, false, i, err)
			return []schema.Finding{errorToFinding(err)}
		}
	}
	c, err := d.toProvider()
	if err != nil {
		return []schema.Finding{errorToFinding(err)}
	}
	problems, severity := r.lintProblems(c)
	for _, p := range problems {
		err, _ := r.blameProblem(ctx, p)
		f := errorToFinding(err.WithHint("%s", r.withSearchLimitNote(fleet.HintMessageOf(err))))
		f.Severity = severity
		found = append(found, f)
	}
	return found
}

// lintProblems returns the errors of a config, or its warnings if there are no errors. In the second case it sets r.node, so
// that later searches look for warnings.
func (r *rendering) lintProblems(c config.Provider) ([]problem, schema.Severity) {
	if problems := r.problems(c); len(problems) > 0 {
		return problems, schema.Error
	}
	r.node = &anyNode
	return r.node.check(c, r.in).all(), schema.Warning
}

// lintCompleteConfig returns the reasons why a node would reject a complete config, or else its warnings.
func lintCompleteConfig(text []byte, talos string) (found []schema.Finding) {
	c, err := parse.Load(text, yamlnode.Patch)
	if err != nil {
		err = diagnoseRejectedText(err, string(text))
		return []schema.Finding{errorToFinding(err)}
	}

	r := &rendering{renderer: newRenderer(), in: &Input{TalosVersion: talos}}
	if r.contract, err = parseContract(talos); err != nil {
		return nil
	}
	parsed := r.loadPatch(Patch{Text: string(text)})
	problems, severity := r.lintProblems(c)
	for _, p := range problems {
		pos, hint := &schema.Finding{Line: 1, Column: 1}, p.hint
		if parsed.err == nil && parsed.static != nil {
			patch := &userPatch{Patch: Patch{Text: string(text)}}
			node, path := r.findCulprit(context.Background(), patch, parsed.static, p.text.String(), func(part *expandedPatch, strict bool) bool {
				d := documents{}
				for _, doc := range part.merge {
					d.list = append(d.list, document{Document: doc})
				}
				partial, err := d.toProvider()
				if err != nil {
					return false
				}
				return isSolved(p, problems, r.problems(partial), strict)
			})
			pos = &schema.Finding{Line: node.Line, Column: node.Column, Path: path}
		}
		found = append(found, schema.Finding{
			Line: pos.Line, Column: pos.Column, Path: pos.Path, Severity: severity, Problem: schema.WrongValue,
			Message: p.text.String(), Hint: hint.String(),
		})
	}

	return found
}

func errorToFinding(err error) schema.Finding {
	f := schema.Finding{Line: 1, Column: 1, Severity: schema.Error, Problem: schema.WrongValue, Message: err.Error(), Hint: fleet.HintOf(err)}
	if locations := fleet.LocationsOf(err); len(locations) > 0 && locations[0].Line > 0 {
		f.Line, f.Column, f.Path, f.Message = locations[0].Line, max(locations[0].Column, 1), locations[0].Path, locations[0].Reason
	}
	if path, rest, found := strings.Cut(f.Message, ": "); f.Path == "" && found && !strings.ContainsAny(path, " /") { // the library's messages start with the field
		f.Path, f.Message = path, rest
	}
	if f.Hint == genericHint {
		f.Hint = ""
	}
	return f
}
