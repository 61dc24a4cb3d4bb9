package archtest

import (
	"go/ast"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// A new operation needs a description, its steps, and one line in the list of each. All other code must learn of it from there:
// see docs/development/how-to-add/operation.md.
func TestOperationKindsAreNotHardCoded(t *testing.T) {
	described := append(verb.GeneratedFor(verb.Server), verb.GeneratedFor(verb.Cluster)...)
	named := func(path, name string) {
		for _, v := range described {
			own := strings.ReplaceAll(v.Name(), "-", "_") // its files are reboot.go and reboot_more.go
			variable := strings.ReplaceAll(v.Name(), "-", "")
			if v.TargetFlag { // verb.InstallClusterExtension, in extension.go
				own, _, _ = strings.Cut(v.Path(), "/")
				variable += string(v.Target()) + own
			}
			if name != v.Kind && !strings.EqualFold(name, "verb."+variable) {
				continue
			}
			lists := []string{filepath.Join("internal", "fleet", "verb", "verb.go"), filepath.Join("internal", "operation", "definition.go")}
			if filepath.Base(path) != own+".go" && !strings.HasPrefix(filepath.Base(path), own+"_") && !slices.Contains(lists, path) && !strings.HasSuffix(path, "_test.go") && !strings.Contains(path, "operationtest") {
				t.Errorf("%s hard-codes the operation kind %s: get what it needs from package verb", path, v.Kind)
			}
		}
	}
	forEachGoFile(t, func(path string, _ []byte, file *ast.File, _ *token.FileSet) {
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.BasicLit:
				named(path, strings.Trim(n.Value, "\"`"))
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok {
					named(path, x.Name+"."+n.Sel.Name)
				}
			}
			return true
		})
	})

	pages, err := filepath.Glob("../../internal/serve/web/*/*.templ")
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for word := range strings.FieldsFuncSeq(string(text), func(r rune) bool { return !strings.ContainsRune(".-_", r) && (r < '0' || r > 'z') }) {
			named(page, word)
		}
	}
}
