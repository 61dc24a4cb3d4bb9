package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
)

// leafTypes maps basic types and types with a custom decoder to their names in the table.
var leafTypes = map[string]string{
	"string": "string", "bool": "bool", "float32": "float", "float64": "float",
	"int": "int", "int32": "int", "int64": "int", "uint32": "int", "uint64": "int",

	"k8s.io/apimachinery/pkg/api/resource.Quantity":        "quantity",
	"k8s.io/apimachinery/pkg/api/resource.QuantityValue":   "quantity",
	"k8s.io/apimachinery/pkg/apis/meta/v1.Duration":        "duration",
	"k8s.io/apimachinery/pkg/apis/meta/v1.FieldsV1":        "any",
	"k8s.io/apimachinery/pkg/apis/meta/v1.Time":            "time",
	"k8s.io/apimachinery/pkg/runtime.RawExtension":         "any",
	"k8s.io/apimachinery/pkg/util/intstr.IntOrString":      "int-or-string",
	"k8s.io/component-base/logs/api/v1.TimeOrMetaDuration": "int-or-duration",
	"k8s.io/api/core/v1.PodStatus":                         "any", // the kubelet writes it
}

// release collects the fields that are reachable from rootTypes in one minor version.
type release struct {
	minor    int
	packages map[string]map[string]declaration
	structs  map[string]string // name in the table -> full name
	fields   []string          // "struct field type"
}

// declaration is a type expression with the context needed to resolve its names.
type declaration struct {
	expr       ast.Expr
	pkg        string
	file       *ast.File
	unmarshals bool
}

func newRelease(minor int) *release {
	return &release{minor: minor, packages: map[string]map[string]declaration{}, structs: map[string]string{}}
}

func (r *release) addRoots(pkg string, patterns []string) error {
	types, err := r.load(pkg)
	if err != nil {
		return err
	}
	for name := range types {
		for _, pattern := range patterns {
			if root, _ := path.Match(pattern, name); !root {
				continue
			}
			if _, err := r.resolveNamed(pkg, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// resolveNamed returns the table's name for a declared type. It adds the fields of a struct to the table.
func (r *release) resolveNamed(pkg, name string) (string, error) {
	full := pkg + "." + name
	if leaf := cmp.Or(leafTypes[name], leafTypes[full]); leaf != "" {
		return leaf, nil
	}
	types, err := r.load(pkg)
	if err != nil {
		return "", err
	}
	d := types[name]
	if d.expr == nil || d.unmarshals {
		return "", fmt.Errorf("%s needs a line in leafTypes", full)
	}
	if _, isStruct := d.expr.(*ast.StructType); !isStruct {
		return r.resolveType(d, d.expr)
	}

	short := shortName(pkg) + "." + name
	switch r.structs[short] {
	case full:
		return short, nil
	case "":
		r.structs[short] = full
		return short, r.addFields(short, d)
	}
	return "", fmt.Errorf("%s and %s have the same name in the table", full, r.structs[short])
}

var genericPathSuffix = regexp.MustCompile(`(/admission)?(/api|/config)?/v1\w*$`)

// shortName returns "kubelet" for k8s.io/kubelet/config/v1beta1.
func shortName(pkg string) string { return path.Base(genericPathSuffix.ReplaceAllString(pkg, "")) }

func (r *release) addFields(owner string, d declaration) error {
	for _, f := range d.expr.(*ast.StructType).Fields.List {
		name := ""
		if f.Tag != nil {
			name, _, _ = strings.Cut(reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get("json"), ",")
		}
		if name == "" && len(f.Names) == 0 {
			if err := r.addEmbedded(owner, d, f.Type); err != nil {
				return err
			}
			continue
		}
		if name == "" {
			name = f.Names[0].Name
		}

		typ, err := r.resolveType(d, f.Type)
		if err != nil {
			return err
		}
		r.fields = append(r.fields, owner+" "+name+" "+typ)
	}
	return nil
}

func (r *release) addEmbedded(owner string, d declaration, expr ast.Expr) error {
	pkg, name := d.resolve(expr)
	types, err := r.load(pkg)
	if err != nil {
		return err
	}
	return r.addFields(owner, types[name])
}

func (r *release) resolveType(d declaration, expr ast.Expr) (string, error) {
	switch e := expr.(type) {
	case *ast.StarExpr:
		return r.resolveType(d, e.X)
	case *ast.ArrayType:
		if _, name := d.resolve(e.Elt); name == "byte" {
			return "bytes", nil
		}
		item, err := r.resolveType(d, e.Elt)
		return "[]" + item, err
	case *ast.MapType:
		value, err := r.resolveType(d, e.Value)
		return "{}" + value, err
	}
	return r.resolveNamed(d.resolve(expr))
}

// resolve returns the package and the name of a type that the declaration refers to.
func (d declaration) resolve(expr ast.Expr) (pkg, name string) {
	switch e := expr.(type) {
	case *ast.Ident:
		return d.pkg, e.Name
	case *ast.SelectorExpr:
		for _, i := range d.file.Imports {
			pkg = strings.Trim(i.Path.Value, `"`)
			if alias := e.X.(*ast.Ident).Name; i.Name == nil && path.Base(pkg) == alias || i.Name != nil && i.Name.Name == alias {
				return pkg, e.Sel.Name
			}
		}
	}
	return d.pkg, fmt.Sprintf("%T", expr)
}

// load parses the type declarations of a package.
func (r *release) load(pkg string) (map[string]declaration, error) {
	if types, ok := r.packages[pkg]; ok {
		return types, nil
	}
	dir, err := r.download(pkg)
	if err != nil {
		return nil, err
	}
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, err
	}

	types := map[string]declaration{}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") || strings.Contains(filepath.Base(name), "generated") {
			continue
		}
		source, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if t, ok := n.(*ast.TypeSpec); ok {
				types[t.Name.Name] = declaration{t.Type, pkg, file, strings.Contains(string(source), "*"+t.Name.Name+") UnmarshalJSON(")}
			}
			_, isFunc := n.(*ast.FuncDecl)
			return !isFunc
		})
	}
	r.packages[pkg] = types
	return types, nil
}

// download fetches the module of a k8s.io package and returns the package's directory.
func (r *release) download(pkg string) (string, error) {
	parts := strings.SplitN(pkg, "/", 3)
	cmd := exec.Command("go", "mod", "download", "-json", fmt.Sprintf("k8s.io/%s@v0.%d.0", parts[1], r.minor))
	cmd.Dir = os.TempDir() // outside any module, so that no go.sum changes
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	var module struct{ Dir string }
	err = json.Unmarshal(out, &module)
	return filepath.Join(module.Dir, parts[2]), err
}
