package archtest

import (
	"errors"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const fieldPackage = module + "internal/fleet/field"

type typePair struct{ request, record string }

// uncopiedFields has each pair of types that field.Copy or field.Convert is called with, in either direction. It lists
// the fields of the first type that have no counterpart in the second. The caller must handle or ignore them.
var uncopiedFields = map[typePair]string{
	{"client.Account", "fleet.Account"}:             "CheckedAt CreatedAt OldTokenHolders SameCredentials Servers SyncedAt",
	{"client.Assignment", "fleet.Assignment"}:       "Cluster Config HostnameNote Patch Schematic SchematicNote",
	{"client.AssignmentChange", "fleet.Assignment"}: "Cluster Config Force Modernise NextInstall Patch Schematic",
	{"client.AssignmentChange", "fleetfile.Server"}: "Force Modernise NextInstall Patch",
	{"client.Cluster", "fleet.Cluster"}: "Authorities BalancerEndpoint BalancerState BootstrapServer BootstrappedAt Condition " +
		"Config CreatedAt EndpointNote Firewall FormerAuthorities HasCauses KubernetesProgress NotTakenOver Schematic " +
		"SchematicNote Servers Spec TakenOver VSwitch Vitals WantedKubernetesVersion WantedTalosVersion",
	{"client.ClusterChange", "fleet.Cluster"}:       "Config NextInstall Schematic VSwitch Why",
	{"client.ConfigContents", "fleet.Contents"}:     "Patches Variables",
	{"client.Credentials", "client.NewAccount"}:     "",
	{"client.Credentials", "fleet.Account"}:         "",
	{"client.NewAccount", "fleet.Account"}:          "",
	{"client.NewCluster", "fleet.Cluster"}:          "Config Firewall Schematic Secrets Setup VSwitch",
	{"client.NewGate", "fleet.Gate"}:                "For Within",
	{"client.NewNotifier", "client.NotifierUpdate"}: "Kind",
	{"client.NewNotifier", "fleet.Notifier"}:        "Quiet",
	{"client.NewServer", "fleet.Server"}:            "Account Address",
	{"client.NewServer", "fleetfile.Server"}:        "",
	{"client.Patch", "fleet.Patch"}:                 "",
	{"client.PatchChange", "client.Patch"}:          "Base Draft Modernise NextInstall Place Why",
	{"client.Policy", "fleet.Policy"}:               "Soak",
	{"fleetfile.Patch", "fleet.Patch"}:              "Patch Secret",
	{"fleetfile.Server", "fleet.Assignment"}:        "Account Address Architecture Cluster Config HostKey Kind MonthlyPrice Name Patches Schematic Source Variables",
}

// field.Copy matches fields by name and kind, so the compiler does not notice a renamed or retyped field.
func TestCopySkipsOnlyListedFields(t *testing.T) {
	seen := map[typePair]bool{}
	for _, call := range findCopyCalls(t) {
		request, record := call.src, call.dst
		if _, ok := uncopiedFields[pairOf(request, record)]; !ok {
			request, record = record, request
		}
		pair := pairOf(request, record)
		seen[pair] = true

		got := strings.Join(unmatchedFields(request, record), " ")
		if want, ok := uncopiedFields[pair]; !ok {
			t.Errorf("%s: add %s and %s to uncopiedFields, the request first", call.position, pair.request, pair.record)
		} else if got != want {
			t.Errorf("%s: fields of %s that %s lacks: got %q, want %q", call.position, pair.request, pair.record, got, want)
		}
	}
	for pair := range uncopiedFields {
		if !seen[pair] {
			t.Errorf("nothing copies between %s and %s: remove them from uncopiedFields", pair.request, pair.record)
		}
	}
}

func pairOf(request, record types.Type) typePair {
	return typePair{types.TypeString(request, (*types.Package).Name), types.TypeString(record, (*types.Package).Name)}
}

func unmatchedFields(request, record types.Type) (names []string) {
	for f := range request.Underlying().(*types.Struct).Fields() {
		other, _, _ := types.LookupFieldOrMethod(record, true, nil, f.Name())
		kind := copyKind(f.Type())
		isCopied := kind != "" && other != nil && copyKind(other.Type()) == kind
		switch {
		case f.Embedded() && isStruct(f.Type()):
			names = append(names, unmatchedFields(f.Type(), record)...)
		case f.Exported() && !isCopied:
			names = append(names, f.Name())
		}
	}
	slices.Sort(names)
	return names
}

// copyKind returns the kind that package field gives t, or "" if it skips the type.
func copyKind(t types.Type) string {
	t = deref(t)
	if kind := t.Underlying().String(); kind == "string" || kind == "int" || kind == "bool" || t.String() == "[]string" {
		return kind
	}
	return ""
}

func deref(t types.Type) types.Type {
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	return types.Unalias(t)
}

func isStruct(t types.Type) bool {
	if t == nil {
		return false
	}
	_, ok := t.Underlying().(*types.Struct)
	return ok
}

type copyCall struct {
	position token.Position
	dst, src types.Type
}

// findCopyCalls returns the calls of field.Copy and field.Convert outside of tests, including those in templates.
func findCopyCalls(t *testing.T) (calls []copyCall) {
	m := &moduleImporter{
		fset:     token.NewFileSet(),
		packages: map[string]*types.Package{},
		info:     &types.Info{Types: map[ast.Expr]types.TypeAndValue{}},
	}
	if _, err := m.Import(module + "cmd/talos-manager"); err != nil {
		t.Fatal(err)
	}

	for _, file := range m.fieldUsers {
		for node := range ast.Preorder(file) {
			call, ok := node.(*ast.CallExpr)
			if !ok {
				continue
			}
			dst, src, ok := copyOperands(call)
			if !ok {
				continue
			}
			c := copyCall{m.fset.Position(call.Pos()), deref(m.info.TypeOf(dst)), deref(m.info.TypeOf(src))}
			if !isStruct(c.dst) || !isStruct(c.src) {
				t.Fatalf("%s: cannot tell which structs are copied: pass variables with declared types", c.position)
			}
			calls = append(calls, c)
		}
	}
	return calls
}

func copyOperands(call *ast.CallExpr) (dst, src ast.Expr, ok bool) {
	if types.ExprString(call.Fun) == "field.Copy" {
		return call.Args[0], call.Args[1], true
	}
	if generic, ok := call.Fun.(*ast.IndexExpr); ok && types.ExprString(generic.X) == "field.Convert" {
		return generic.Index, call.Args[0], true
	}
	return nil, nil, false
}

// moduleImporter type-checks the packages of this module from source. It leaves other modules unresolved and ignores
// the resulting errors, because loading them would take minutes.
type moduleImporter struct {
	fset       *token.FileSet
	packages   map[string]*types.Package
	info       *types.Info
	fieldUsers []*ast.File // the files of the packages that import package field
}

func (m *moduleImporter) Import(importPath string) (*types.Package, error) {
	if pkg := m.packages[importPath]; pkg != nil {
		return pkg, nil
	}
	dir, isOurs := strings.CutPrefix(importPath, module)
	if !isOurs {
		return nil, errors.ErrUnsupported
	}
	source, err := build.ImportDir(filepath.Join("..", "..", dir), 0)
	if err != nil {
		return nil, err
	}
	var files []*ast.File
	for _, name := range source.GoFiles {
		file, err := parser.ParseFile(m.fset, filepath.Join(source.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}

	usesField := slices.Contains(source.Imports, fieldPackage)
	if usesField {
		m.fieldUsers = append(m.fieldUsers, files...)
	}
	config := types.Config{Importer: m, IgnoreFuncBodies: !usesField, Error: func(error) {}}
	m.packages[importPath], _ = config.Check(importPath, m.fset, files, m.info)
	return m.packages[importPath], nil
}
