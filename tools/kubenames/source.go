package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// stagingModules are the modules besides k8s.io/kubernetes that define flags, gates or plugins of its programs.
var stagingModules = []string{"apiextensions-apiserver", "apiserver", "client-go", "cloud-provider", "component-base", "controller-manager"}

// substitutes replaces module versions that could not be downloaded.
var substitutes = map[string]string{
	"k8s.io/controller-manager@v0.25.16": "k8s.io/controller-manager@v0.24.17",
	"k8s.io/controller-manager@v0.26.15": "k8s.io/controller-manager@v0.26.8",
}

// source is the code of one release. Only relevant packages are loaded, so most types stay unknown and type errors are ignored.
type source struct {
	release
	dirs     map[string]string // by module
	fset     *token.FileSet
	packages map[string]*types.Package // nil for a skipped package
	info     types.Info
	bodies   map[types.Object]ast.Node // of functions, and the values of package variables
	err      error                     // all errors so far, joined
}

func kubernetesModules(r release) []string {
	modules := []string{fmt.Sprintf("k8s.io/kubernetes@v1.%d.%d", r.minor, r.patch)}
	for _, name := range stagingModules {
		module := fmt.Sprintf("k8s.io/%s@v0.%d.%d", name, r.minor, r.patch)
		modules = append(modules, cmp.Or(substitutes[module], module))
	}
	return modules
}

func downloadSource(r release, modules ...string) (*source, error) {
	s := &source{
		release: r, dirs: map[string]string{}, fset: token.NewFileSet(), packages: map[string]*types.Package{}, bodies: map[types.Object]ast.Node{},
		info: types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}},
	}
	for _, module := range modules {
		cmd := exec.Command("go", "mod", "download", "-json", module)
		cmd.Dir = os.TempDir() // outside any module, whose go.sum it would change
		out, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("download %s: %w: %s", module, err, out)
		}
		var got struct{ Path, Dir string }
		if err := json.Unmarshal(out, &got); err != nil {
			return nil, err
		}
		s.dirs[got.Path] = got.Dir
	}
	return s, nil
}

func (s *source) failf(format string, args ...any) {
	s.err = errors.Join(s.err, fmt.Errorf(format, args...))
}

// Import implements types.Importer.
func (s *source) Import(path string) (*types.Package, error) {
	if p := s.load(path); p != nil {
		return p, nil
	}
	return nil, errors.New("left out")
}

// load type-checks a package as built for Linux. It returns nil unless the package concerns flags, gates or admission.
func (s *source) load(path string) *types.Package {
	if p, seen := s.packages[path]; seen {
		return p
	}
	s.packages[path] = nil
	linux := build.Default
	linux.GOOS, linux.GOARCH = "linux", "amd64"
	found, err := linux.ImportDir(s.dirOf(path), 0)
	if err != nil || !isRelevantPackage(path, found.Imports) {
		return nil
	}

	var files []*ast.File
	for _, name := range found.GoFiles {
		f, err := parser.ParseFile(s.fset, filepath.Join(found.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			s.failf("%w", err)
			return nil
		}
		files = append(files, f)
	}
	config := types.Config{Importer: s, Error: func(error) {}}
	s.packages[path], _ = config.Check(path, s.fset, files, &s.info)
	for _, f := range files {
		s.indexBodies(f)
	}
	return s.packages[path]
}

// dirOf returns "" for a package of another module.
func (s *source) dirOf(path string) string {
	for module, dir := range s.dirs {
		if rest, ok := strings.CutPrefix(path, module+"/"); ok {
			return filepath.Join(dir, rest)
		}
	}
	return ""
}

func isRelevantPackage(path string, imports []string) bool {
	return slices.Contains(gatePackages, path) || strings.Contains(path, "/admission/") || strings.HasSuffix(path, "/app") ||
		slices.ContainsFunc(imports, func(i string) bool {
			return i == "flag" || i == "github.com/spf13/pflag" || i == "k8s.io/component-base/cli/flag"
		})
}

func (s *source) indexBodies(f *ast.File) {
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			s.bodies[s.info.Defs[n.Name]] = n
			return false
		case *ast.ValueSpec:
			for i, value := range n.Values {
				s.bodies[s.info.Defs[n.Names[i]]] = value
			}
		}
		return true
	})
	delete(s.bodies, nil)
}

// lookup returns the code of a function or variable, or nil if the release has none of that name.
func (s *source) lookup(path, name string) ast.Node {
	p := s.load(path)
	if p == nil {
		return nil
	}
	return s.bodies[p.Scope().Lookup(name)]
}

// stringValue returns the value of a string literal or a named string constant, and "" for any other expression.
func (s *source) stringValue(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if e.Kind == token.STRING {
			return constant.StringVal(constant.MakeFromLiteral(e.Value, e.Kind, 0))
		}
	case *ast.CallExpr:
		if lastName(e.Fun) == "Feature" { // a conversion
			return s.stringValue(e.Args[0])
		}
	case *ast.SelectorExpr:
		return s.stringValue(e.Sel)
	case *ast.Ident:
		if value, ok := s.bodies[s.info.Uses[e]].(ast.Expr); ok {
			return s.stringValue(value)
		}
	}
	return ""
}

// lastName returns Name for both Name and x.Name.
func lastName(e ast.Expr) string {
	name := types.ExprString(e)
	return name[strings.LastIndex(name, ".")+1:]
}
