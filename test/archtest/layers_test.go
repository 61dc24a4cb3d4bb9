package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/talos-manager/talos-manager/"

// layers lists the directories of internal/ from the bottom up. Each imports only itself and those before it.
var layers = []string{
	"base", "simulator", "fleet", "machineconfig", "remote", "image", "workflow", "store", "manage", "operation", "serve", "cli",
}

// sharedWeb lists the packages that all areas of the console may import.
var sharedWeb = []string{"page", "progress", "records"}

// packagePath is the directory of a package, relative to the repository's root.
type packagePath string

// below returns the name of the subdirectory of dir that contains p, or "".
func (p packagePath) below(dir string) string {
	rest, ok := strings.CutPrefix(string(p), dir+"/")
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(rest, "/")
	return name
}

func (p packagePath) layer() string { return p.below("internal") }

// isForTests reports whether p is a test helper. A restore test is a feature of the product.
func (p packagePath) isForTests() bool {
	name := path.Base(string(p))
	return name != "restoretest" && (name == "tier" || name == "realkube" || strings.HasSuffix(name, "test"))
}

func areSiblings(a, b packagePath, dir string) bool {
	return a.below(dir) != "" && b.below(dir) != "" && a.below(dir) != b.below(dir)
}

// violation returns why from must not import to, or "" if it may.
func violation(from, to packagePath) string {
	const web = "internal/serve/web"
	switch {
	case from == "client":
		return "the public client must stand alone"
	case from.layer() == "" || from.isForTests():
		return ""
	case from.layer() == "simulator":
		if to.layer() != "simulator" && to != "internal/base/tier" {
			return "the simulator must not share the product's code, or it would share its mistakes"
		}
		if to == "internal/simulator/realkube" {
			return "the demo would link it"
		}
	case to.isForTests():
		return "it is only for tests"
	case to.layer() == "simulator" && from.layer() != "cli":
		return "only the demo runs the simulator"
	case slices.Index(layers, to.layer()) > slices.Index(layers, from.layer()):
		return "it is in a higher layer"
	case areSiblings(from, to, "internal/remote"):
		return "clients of other systems are independent; combine them in operation"
	case areSiblings(from, to, web) && !slices.Contains(sharedWeb, to.below(web)):
		return "move what areas of the console share to " + strings.Join(sharedWeb, " or ")
	}
	return ""
}

func TestImportsFollowTheLayers(t *testing.T) {
	documented, unseen := map[packagePath]bool{}, slices.Clone(layers)
	forEachGoFile(t, func(name string, _ []byte, file *ast.File, _ *token.FileSet) {
		if strings.HasSuffix(name, "_test.go") {
			return
		}
		from := packagePath(path.Dir(name))
		documented[from] = documented[from] || file.Doc != nil
		checkImports(t, name, file)
	})
	for name, file := range generatedTemplates(t) {
		checkImports(t, name, file)
	}

	for p, ok := range documented {
		if !ok {
			t.Errorf("%s has no package comment", p)
		}
		if p.layer() != "" && !slices.Contains(layers, p.layer()) {
			t.Errorf("%s is in none of the layers of ARCHITECTURE.md", p)
		}
		unseen = slices.DeleteFunc(unseen, func(layer string) bool { return layer == p.layer() })
	}
	if len(unseen) > 0 {
		t.Errorf("found no package in %v", unseen)
	}
}

func checkImports(t *testing.T, name string, file *ast.File) {
	t.Helper()
	for _, spec := range file.Imports {
		to, isOurs := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module)
		if why := violation(packagePath(path.Dir(name)), packagePath(to)); isOurs && why != "" {
			t.Errorf("%s must not import %s: %s", name, to, why)
		}
	}
}

// generatedTemplates returns the imports of the console's templates, by file name.
func generatedTemplates(t *testing.T) map[string]*ast.File {
	t.Helper()
	names, err := filepath.Glob("../../internal/serve/web/*/*_templ.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("found no templates: %v", err)
	}
	all := map[string]*ast.File{}
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		all[strings.TrimPrefix(name, "../../")] = file
	}
	return all
}

func TestForbiddenImportsAreRecognized(t *testing.T) {
	for from, to := range map[packagePath]packagePath{
		"client":                     "internal/base/wait",
		"internal/simulator/world":   "internal/base/wait",
		"internal/manage":            "internal/store/storetest",
		"internal/cli/demo":          "internal/simulator/realkube",
		"internal/simulator":         "internal/simulator/realkube",
		"internal/operation":         "internal/simulator",
		"internal/fleet/condition":   "internal/store",
		"internal/remote/talos":      "internal/remote/kube",
		"internal/serve/web/servers": "internal/serve/web/clusters",
	} {
		if violation(from, to) == "" {
			t.Errorf("%s may import %s, want a violation", from, to)
		}
	}
}
