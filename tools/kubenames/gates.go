package main

import (
	"cmp"
	"go/ast"
	"go/types"
	"slices"
	"strconv"
	"strings"
)

// gatePackages define the feature gates. Every program links them all, so it also accepts the gates of the other programs.
var gatePackages = []string{
	"k8s.io/apiextensions-apiserver/pkg/features",
	"k8s.io/apiserver/pkg/features",
	"k8s.io/client-go/features",
	"k8s.io/component-base/featuregate",
	"k8s.io/component-base/logs",
	"k8s.io/component-base/logs/api/v1",
	"k8s.io/component-base/metrics/features",
	"k8s.io/component-base/zpages/features",
	"k8s.io/controller-manager/pkg/features",
	"k8s.io/kubernetes/pkg/features",
}

// gateEntries lists the feature gates with their stage, default, lock and dependencies.
func (s *source) gateEntries() (all []entry) {
	specs, needs := map[string]string{}, map[string]string{}
	for _, path := range gatePackages {
		p := s.load(path)
		if p == nil {
			continue // it only exists in other minors
		}
		for _, name := range p.Scope().Names() {
			if body := s.lookup(path, name); body != nil {
				s.readGates(body, specs, needs)
			}
		}
	}
	for name, spec := range specs {
		all = append(all, entry{"gate", name, strings.TrimSpace(spec + " " + needs[name])})
	}
	return all
}

// readGates adds the content of each map literal whose keys are gates.
func (s *source) readGates(body ast.Node, specs, needs map[string]string) {
	for n := range ast.Preorder(body) {
		literal, ok := n.(*ast.CompositeLit)
		if !ok {
			continue
		}
		m, ok := literal.Type.(*ast.MapType)
		if !ok || lastName(m.Key) != "Feature" {
			continue
		}
		for _, element := range literal.Elts {
			pair := element.(*ast.KeyValueExpr)
			value, ok := pair.Value.(*ast.CompositeLit)
			if !ok {
				continue
			}
			switch name := s.mustStringValue(pair.Key); lastName(m.Value) {
			case "FeatureSpec":
				specs[name] = s.formatSpec(value)
			case "VersionedSpecs":
				specs[name] = s.formatSpec(s.effectiveSpec(value))
			case "Feature":
				needs[name] = strings.Join(s.stringValues(value), ",")
			}
		}
	}
}

// effectiveSpec returns the spec in a gate's history that applies to the release by default.
func (s *source) effectiveSpec(history *ast.CompositeLit) *ast.CompositeLit {
	for _, e := range slices.Backward(history.Elts) {
		spec := e.(*ast.CompositeLit)
		fields := s.fieldsOf(spec)
		if parseMinor(fields["Version"]) <= s.minor && parseMinor(fields["MinCompatibilityVersion"]) < s.minor {
			return spec
		}
	}
	s.failf("%s: the gate has no spec for this minor", s.fset.Position(history.Pos()))
	return history.Elts[0].(*ast.CompositeLit)
}

func (s *source) formatSpec(spec *ast.CompositeLit) string {
	fields := s.fieldsOf(spec)
	stage := cmp.Or(strings.TrimPrefix(fields["PreRelease"], "featuregate."), "GA")
	lock := "free"
	if fields["LockToDefault"] == "true" {
		lock = "locked"
	}
	return strings.ToLower(stage) + " " + cmp.Or(fields["Default"], "false") + " " + lock
}

// fieldsOf returns the code of each field, with true or false in place of a boolean constant.
func (s *source) fieldsOf(spec *ast.CompositeLit) map[string]string {
	fields := map[string]string{}
	for _, e := range spec.Elts {
		pair := e.(*ast.KeyValueExpr)
		value := pair.Value
		if name, ok := value.(*ast.Ident); ok {
			if literal, ok := s.bodies[s.info.Uses[name]].(*ast.Ident); ok {
				value = literal
			}
		}
		fields[types.ExprString(pair.Key)] = types.ExprString(value)
	}
	return fields
}

// parseMinor returns 31 for version.MustParse("1.31") and version.MajorMinor(1, 31), and 0 for "".
func parseMinor(code string) int {
	numbers := strings.FieldsFunc(code, func(r rune) bool { return r < '0' || r > '9' })
	if len(numbers) < 2 {
		return 0
	}
	minor, _ := strconv.Atoi(numbers[1])
	return minor
}

// pluginEntries lists the admission plugins of kube-apiserver.
func (s *source) pluginEntries() (all []entry) {
	list, ok := s.lookup("k8s.io/kubernetes/pkg/kubeapiserver/options", "AllOrderedPlugins").(*ast.CompositeLit)
	if !ok {
		s.failf("there is no list AllOrderedPlugins")
		return nil
	}
	for _, name := range s.stringValues(list) {
		all = append(all, entry{kind: "plugin", name: name})
	}
	return all
}

func (s *source) stringValues(list *ast.CompositeLit) (all []string) {
	for _, e := range list.Elts {
		all = append(all, s.mustStringValue(e))
	}
	return all
}

func (s *source) mustStringValue(e ast.Expr) string {
	text := s.stringValue(e)
	if text == "" {
		s.failf("%s: the value of %s is unknown", s.fset.Position(e.Pos()), types.ExprString(e))
	}
	return text
}
