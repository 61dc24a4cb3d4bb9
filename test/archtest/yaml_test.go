package archtest

import (
	"go/ast"
	"go/token"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// yamlParser matches the functions of other modules that parse YAML, by import path and name.
var yamlParser = regexp.MustCompile(`/x?yaml([./]v\d)? (Unmarshal(Strict)?|Load|New\w*(Decoder|Loader)|\w*ToJSON\w*)$` +
	`|/configloader NewFrom|/configpatcher LoadPatch`)

// directYAML lists the files and directories that may call them, with the reason.
var directYAML = map[string]string{
	"internal/base/yamlnode/":                   "applies the limits",
	"internal/machineconfig/parse/parse.go":     "calls yamlnode first",
	"internal/machineconfig/patch.go":           "loads what parseTemplate has parsed",
	"internal/machineconfig/rejected.go":        "combines patches that parse.Patch has loaded",
	"internal/machineconfig/diff/shape.go":      "loads constant texts",
	"internal/machineconfig/jsonpatch_apply.go": "converts a config that has passed the limits",
	"internal/cli/term/data.go":                 "reads its own JSON",
	"internal/machineconfig/sops/encrypt.go":    "reads the secrets that the manager wrote",
	"internal/operation/install/disk.go":        "reads a stored secrets bundle",
	"internal/remote/chart/render.go":           "calls yamlnode first",
	"internal/simulator/":                       "must not share our code",
	"internal/operation/operationtest/":         "only for tests",
}

func TestYAMLIsParsedWithinLimits(t *testing.T) {
	unused := maps.Clone(directYAML)
	forEachGoFile(t, func(name string, _ []byte, file *ast.File, _ *token.FileSet) {
		calls := yamlParserCalls(file)
		if len(calls) == 0 || strings.HasSuffix(name, "_test.go") {
			return
		}
		for prefix := range directYAML {
			if strings.HasPrefix(filepath.ToSlash(name), prefix) {
				delete(unused, prefix)
				return
			}
		}
		t.Errorf("%s calls %v: use package yamlnode or machineconfig/parse, which bound their input", name, calls)
	})
	for prefix := range unused {
		t.Errorf("%s parses no YAML: remove it from directYAML", prefix)
	}
}

var majorVersion = regexp.MustCompile(`[./]v\d+$`)

func yamlParserCalls(file *ast.File) (calls []string) {
	imports := map[string]string{}
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, `"`)
		name := path.Base(majorVersion.ReplaceAllString(imported, ""))
		if spec.Name != nil {
			name = spec.Name.Name
		}
		if strings.Contains(imported, "yaml") || strings.Contains(imported, "/config") {
			imports[name] = imported
		}
	}
	for n := range ast.Preorder(file) {
		if selector, ok := n.(*ast.SelectorExpr); ok {
			pkg, ok := selector.X.(*ast.Ident)
			if ok && imports[pkg.Name] != "" && yamlParser.MatchString(imports[pkg.Name]+" "+selector.Sel.Name) {
				calls = append(calls, pkg.Name+"."+selector.Sel.Name)
			}
		}
	}
	return calls
}
