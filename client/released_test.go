package client_test

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// Programs of users compile against this package. Each release adds the list of all that it exports to testdata/released:
// RELEASED=FILE writes today's.
func TestReleasedNamesStay(t *testing.T) {
	today := exported(t)
	if file := os.Getenv("RELEASED"); file != "" {
		if err := os.WriteFile(file, []byte(strings.Join(today, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	files, err := filepath.Glob("testdata/released/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no release is known: %v", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		released := strings.Split(strings.TrimSpace(string(text)), "\n")
		if len(released) < 500 {
			t.Errorf("%s has only %d lines", file, len(released))
		}
		for _, line := range released {
			if !slices.Contains(today, line) {
				t.Errorf("%s had %q: it is gone, or something else now", filepath.Base(file), line)
			}
		}
	}
}

// exported lists functions, constants, variables, types, and of types the fields and methods, a line each.
func exported(t *testing.T) (out []string) {
	t.Helper()
	files := token.NewFileSet()
	sources, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}

	var parsed []*ast.File
	for _, source := range sources {
		if strings.HasSuffix(source, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(files, source, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		parsed = append(parsed, file)
	}

	if build.Default.GOROOT == "" { // compiled without paths
		root, err := exec.Command("go", "env", "GOROOT").Output()
		if err != nil {
			t.Fatal(err)
		}
		build.Default.GOROOT = strings.TrimSpace(string(root))
	}

	config := types.Config{Importer: importer.ForCompiler(files, "source", nil)}
	pkg, err := config.Check("client", files, parsed, nil)
	if err != nil {
		t.Fatal(err)
	}

	short := types.RelativeTo(pkg)
	for _, name := range pkg.Scope().Names() {
		object := pkg.Scope().Lookup(name)
		if !object.Exported() {
			continue
		}
		named, isType := object.Type().(*types.Named)
		if _, is := object.(*types.TypeName); !is || !isType {
			line := name + signature(object.Type(), short)
			if c, is := object.(*types.Const); is {
				line += " = " + c.Val().ExactString()
			}
			out = append(out, line)
			continue
		}
		out = append(out, "type "+name)
		if fields, is := named.Underlying().(*types.Struct); is {
			for i := range fields.NumFields() {
				if f := fields.Field(i); f.Exported() {
					out = append(out, fmt.Sprintf("%s.%s %s %s", name, f.Name(), types.TypeString(f.Type(), short), reflect.StructTag(fields.Tag(i)).Get("json")))
				}
			}
		} else {
			out = append(out, "type "+name+" "+types.TypeString(named.Underlying(), short))
		}
		methods := types.NewMethodSet(types.NewPointer(named))
		for i := range methods.Len() {
			if m := methods.At(i).Obj(); m.Exported() {
				out = append(out, name+"."+m.Name()+signature(m.Type(), short))
			}
		}
	}

	return out
}

// signature is a type; of functions without the names of what they take and give, which may change.
func signature(t types.Type, short types.Qualifier) string {
	f, is := t.(*types.Signature)
	if !is {
		return " " + types.TypeString(t, short)
	}
	unnamed := func(all *types.Tuple) string {
		var out []string
		for i := range all.Len() {
			out = append(out, types.TypeString(all.At(i).Type(), short))
		}
		return "(" + strings.Join(out, ", ") + ")"
	}
	variadic := ""
	if f.Variadic() {
		variadic = "..."
	}
	return unnamed(f.Params()) + variadic + " " + unnamed(f.Results())
}
