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
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// Lint judges a patch or a whole config for a Talos version and the Kubernetes that it brings: see LintFor.
func Lint(text []byte, talos string, beside ...Patch) []schema.Finding {
	return LintFor(text, talos, "", beside...)
}

// LintFor judges a patch or a whole config as a save does: what the schema finds in the text, and what only shows in a config that is made
// with it. A patch is refused if no control plane and no worker takes it by itself. An empty kubernetes is the version that Talos brings.
// beside are all patches that go together, this one among them: what is in order together is none of its findings.
func LintFor(text []byte, talos, kubernetes string, beside ...Patch) []schema.Finding {
	if is := Foreign(text); is != nil {
		return is
	}
	found := schema.Lint(text, talos)
	if _, err := contractOf(talos); err != nil || slices.ContainsFunc(found, refuses) {
		return found
	}
	if Whole(text) {
		return join(found, lintWhole(text, talos))
	}

	kubernetes = cmp.Or(kubernetes, KubernetesOf(talos))
	alone := lintPatches(talos, kubernetes, Patch{Text: string(text)})
	if len(alone) == 0 || len(beside) == 0 {
		return join(found, alone)
	}
	together := lintPatches(talos, kubernetes, beside...)
	if slices.ContainsFunc(together, refuses) {
		return join(found, alone)
	}
	return join(found, slices.DeleteFunc(alone, func(f schema.Finding) bool {
		return !slices.ContainsFunc(together, func(t schema.Finding) bool { return t.Message == f.Message })
	}))
}

// Foreign says of the file of another tool what it is; nil of a config or patch.
func Foreign(text []byte) []schema.Finding {
	if err := incoming.NotConfig(text); err != nil {
		return []schema.Finding{findingOf(err)}
	}
	return nil
}

// LintUpgrade lists what another Talos version would find that the present one does not. An upgrade of Talos keeps Kubernetes, so an empty
// kubernetes is the version that the present Talos brings, if the other one takes it.
func LintUpgrade(text []byte, from, to, kubernetes string) []schema.Finding {
	if is := Foreign(text); is != nil {
		return is
	}
	if kept := KubernetesOf(from); kubernetes == "" && CheckVersions(to, kept) == nil {
		kubernetes = kept
	}
	now := LintFor(text, from, kubernetes)
	return slices.DeleteFunc(LintFor(text, to, kubernetes), func(f schema.Finding) bool {
		return slices.ContainsFunc(now, func(n schema.Finding) bool {
			return n.Line == f.Line && n.Column == f.Column && n.Problem == f.Problem && n.Path == f.Path && n.Severity == f.Severity
		})
	})
}

func refuses(f schema.Finding) bool { return f.Severity == schema.Error }

// join adds what a config is refused for to what was found in the text. Of what is said there already, only that it is an
// error is new.
func join(found, refused []schema.Finding) []schema.Finding {
	for _, r := range refused {
		i := slices.IndexFunc(found, func(f schema.Finding) bool {
			return f.Problem == schema.Conflict && (f.Line == r.Line || r.Path != "" && strings.HasPrefix(f.Path, r.Path+"."))
		})
		if i < 0 || !refuses(r) {
			found = append(found, r)
			continue
		}
		found[i].Severity = schema.Error
		if found[i].Path == "" || found[i].Path == "machine.install" { // what the config says knows more than the text
			found[i].Message, found[i].Instead = r.Message, cmp.Or(r.Instead, found[i].Instead)
		}
	}
	for i, f := range found {
		if f.Path == "machine.install.extraKernelArgs" && slices.ContainsFunc(found, refuses) {
			found[i].Instead = "put the arguments into the schematic (customization.extraKernelArgs)"
		}
	}
	slices.SortStableFunc(found, func(a, b schema.Finding) int { return a.Line - b.Line })
	return found
}

// pretended are the secrets of the cluster that patches are tried in. The older contract keeps them quick to make.
var pretended = sync.OnceValues(func() ([]byte, error) { return QuickSecrets(NewestTalos(), time.Unix(1_700_000_000, 0)) })

// lintPatches makes the configs of a control plane and of a worker, and says why one cannot be. What the others' role is said to
// have for itself is no reason.
func lintPatches(talos, kubernetes string, patches ...Patch) (found []schema.Finding) {
	secrets, err := pretended()
	if err != nil {
		return nil
	}
	foreign := 0
	for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
		in := Input{
			Server: "example", ClusterName: "example", Endpoint: "https://203.0.113.1:6443", Secrets: secrets, Role: role,
			TalosVersion: talos, KubernetesVersion: kubernetes, InstallImage: InstallImage(talos), Variables: Variables{},
		}
		var guessed []string
		for _, p := range patches {
			in.Patches = append(in.Patches, p)
			values, open := Samples(p.Text, nil, in.KubernetesVersion)
			guessed = append(guessed, open...)
			for name, value := range values {
				if variableName.MatchString(name) { // else it can have no value
					in.Variables[name] = value
				}
			}
		}
		in.Variables["hostname"] = "example"
		all := findingsDespiteGuesses(&in, guessed)
		if slices.ContainsFunc(all, func(f schema.Finding) bool { return ofOtherRole(f.Message) }) {
			if foreign++; foreign == 1 {
				continue
			}
		}
		for _, f := range all {
			if !slices.Contains(found, f) {
				found = append(found, f)
			}
		}
	}

	return found
}

// ofOtherRole says whether a node may refuse something because it is for the other role: control planes have more, to be changed and
// deleted, too.
func ofOtherRole(text string) bool {
	return slices.ContainsFunc([]string{
		"control plane machines", "non-controlplane nodes", "does not exist in this config", "nothing of this name to delete",
	}, func(said string) bool { return strings.Contains(text, said) })
}

// anyNode stands for the server of a text that is linted. It runs, because more is refused to a node that has joined.
var anyNode = Node{Runs: true}

// findings lists why a config cannot be made; if it can, what speaks against it on any node.
func (m *maker) findings(in *Input) (found []schema.Finding) {
	k, err := m.begin(in, sha256.Sum256(in.Secrets))
	if err != nil {
		return []schema.Finding{findingOf(err)}
	}
	ctx, d := context.Background(), k.start()
	for i, s := range k.steps {
		if err := s.apply(d); err != nil {
			err = k.refused(ctx, false, i, err)
			return []schema.Finding{findingOf(err)}
		}
	}
	c, err := d.container()
	if err != nil {
		return []schema.Finding{findingOf(err)}
	}
	problems, severity := k.lintProblems(c)
	for _, p := range problems {
		err, _ := k.blame(ctx, p)
		f := findingOf(err.WithHint("%s", k.orHalf(err.Hint)))
		f.Severity = severity
		found = append(found, f)
	}
	return found
}

// lintProblems lists the errors of a config, or else its warnings. From then on, k looks for that kind.
func (k *making) lintProblems(c config.Provider) ([]problem, schema.Severity) {
	if problems := k.problems(c); len(problems) > 0 {
		return problems, schema.Error
	}
	k.node = &anyNode
	return k.node.judge(c, k.in).all(), schema.Warning
}

// lintWhole says why a node refuses a config that is whole already, or what speaks against it.
func lintWhole(text []byte, talos string) (found []schema.Finding) {
	c, err := configloader.NewFromBytes(text)
	if err != nil {
		err = refused(err, string(text))
		return []schema.Finding{findingOf(err)}
	}

	k := &making{maker: newMaker(), in: &Input{TalosVersion: talos}}
	if k.contract, err = contractOf(talos); err != nil {
		return nil
	}
	read := k.read(string(text))
	problems, severity := k.lintProblems(c)
	for _, p := range problems {
		at, instead := &schema.Finding{Line: 1, Column: 1}, p.instead
		if read.err == nil && read.same != nil {
			node, path := k.narrow(context.Background(), &userPatch{Patch: Patch{Text: string(text)}}, read.same, p.text, func(part *filled, strict bool) bool {
				d := documents{}
				for _, doc := range part.merge {
					d.list = append(d.list, document{Document: doc})
				}
				left, err := d.container()
				if err != nil {
					return false
				}
				return solved(p, problems, k.problems(left), strict)
			})
			at = &schema.Finding{Line: node.Line, Column: node.Column, Path: path}
		}
		found = append(found, schema.Finding{
			Line: at.Line, Column: at.Column, Path: at.Path, Severity: severity, Problem: schema.WrongValue, Message: p.text, Instead: instead,
		})
	}

	return found
}

// findingOf is an error about a patch as a finding.
func findingOf(err error) schema.Finding {
	f := schema.Finding{Line: 1, Column: 1, Severity: schema.Error, Problem: schema.WrongValue, Message: err.Error(), Instead: fleet.HintOf(err)}
	if places := fleet.LocationsOf(err); len(places) > 0 && places[0].Line > 0 {
		f.Line, f.Column, f.Path, f.Message = places[0].Line, max(places[0].Column, 1), places[0].Path, places[0].Reason
	}
	if path, rest, found := strings.Cut(f.Message, ": "); f.Path == "" && found && !strings.ContainsAny(path, " /") { // the library begins with the field
		f.Path, f.Message = path, rest
	}
	if f.Instead == noAdvice {
		f.Instead = ""
	}
	return f
}
