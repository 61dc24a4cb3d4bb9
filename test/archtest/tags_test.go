package archtest

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
	"testing"
)

// A field without a tag is stored and sent under its Go name, so renaming it would lose data while all tests pass.
func TestJSONStructsTagEveryField(t *testing.T) {
	hasJSONTag := func(f *ast.Field) bool { return f.Tag != nil && strings.Contains(f.Tag.Value, `json:"`) }
	forEachGoFile(t, func(path string, _ []byte, file *ast.File, files *token.FileSet) {
		if strings.HasSuffix(path, "_test.go") {
			return
		}
		ast.Inspect(file, func(n ast.Node) bool {
			s, ok := n.(*ast.StructType)
			if !ok || !slices.ContainsFunc(s.Fields.List, hasJSONTag) {
				return true
			}
			for _, f := range s.Fields.List {
				if len(f.Names) == 0 || !f.Names[0].IsExported() {
					continue
				}
				if !hasJSONTag(f) || strings.Contains(f.Tag.Value, `json:",`) {
					t.Errorf("%s: %s needs its name in a json tag", files.Position(f.Pos()), f.Names[0])
				}
			}
			return true
		})
	})
}
