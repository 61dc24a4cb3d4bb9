package archtest

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

const (
	maxFileLines         = 600 // of a hand-written file
	maxFunctionLines     = 80
	typicalFunctionLines = 40 // nine in ten functions must be shorter
)

// goFile is a hand-written Go file. path is relative to the repository's root.
type goFile struct {
	path   string
	source []byte
	file   *ast.File
	files  *token.FileSet
}

// goFiles parses all hand-written Go files, once for all tests.
var goFiles = sync.OnceValues(func() (all []goFile, err error) {
	root := filepath.Join("..", "..")
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "node_modules" || d.Name() == "testdata" || d.Name() == "tools" || strings.HasPrefix(d.Name(), ".") && path != root) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_templ.go") {
			return nil
		}

		source, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, source, parser.ParseComments)
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(root, path)
		all = append(all, goFile{rel, source, file, files})
		return nil
	})
	return all, err
})

func forEachGoFile(t *testing.T, f func(path string, source []byte, file *ast.File, files *token.FileSet)) {
	t.Helper()
	all, err := goFiles()
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range all {
		f(g.path, g.source, g.file, g.files)
	}
}

func TestFilesAndFunctionsStayShort(t *testing.T) {
	functions, long := 0, 0
	forEachGoFile(t, func(path string, source []byte, file *ast.File, files *token.FileSet) {
		text := strings.Split(string(source), "\n")
		if lines := countNonBlank(text); lines > maxFileLines {
			t.Errorf("%s has %d lines, the limit is %d: split it", path, lines, maxFileLines)
		}
		if strings.HasSuffix(path, "_test.go") {
			return
		}
		for _, d := range file.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok || fn.Body == nil {
				continue
			}
			lines := countNonBlank(text[files.Position(fn.Pos()).Line-1 : files.Position(fn.End()).Line])
			functions++
			if lines > typicalFunctionLines {
				long++
			}
			if lines > maxFunctionLines {
				t.Errorf("%s: %s has %d lines, the limit is %d", path, fn.Name.Name, lines, maxFunctionLines)
			}
		}
	})

	if long*10 > functions {
		t.Errorf("%d of %d functions have more than %d lines", long, functions, typicalFunctionLines)
	}
}

// countNonBlank ignores blank lines, so that paragraphs cost nothing.
func countNonBlank(lines []string) (n int) {
	for _, line := range lines {
		if strings.TrimSpace(line) != "" {
			n++
		}
	}
	return n
}

// A test with a missing prerequisite must call tier.Missing. It has to fail in CI, where skips go unnoticed.
func TestNothingIsSkippedInCI(t *testing.T) {
	forEachGoFile(t, func(path string, _ []byte, file *ast.File, files *token.FileSet) {
		if strings.HasPrefix(path, filepath.Join("internal", "base", "tier")) {
			return
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok && slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, s.Sel.Name) {
				t.Errorf("%s: %s skips in CI, too: use tier.Missing", files.Position(s.Pos()), s.Sel.Name)
			}
			return true
		})
	})
}

// The compiler cannot enforce these conventions.
func TestCodeConventions(t *testing.T) {
	forEachGoFile(t, func(path string, source []byte, file *ast.File, _ *token.FileSet) {
		if strings.HasSuffix(path, "_test.go") {
			return
		}
		for _, d := range file.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" {
				t.Errorf("%s: init() hides work: initialize explicitly where it is needed", path)
			}
		}
		if !strings.Contains(path, "simulator") && !strings.Contains(path, "operationtest") && bytes.Contains(source, []byte("time.Sleep(")) {
			t.Errorf("%s: time.Sleep does not wait for a condition: use wait.Until", path)
		}
		if path != filepath.Join("internal", "operation", "approval.go") && bytes.Contains(source, []byte("Engine.Enqueue(")) {
			t.Errorf("%s: Engine.Enqueue gets past approvals: use operation.Runner.Enqueue", path)
		}
		if !strings.HasPrefix(path, filepath.Join("internal", "store")) && slices.ContainsFunc([]string{"SELECT ", "INSERT INTO ", "UPDATE ", "DELETE FROM "}, func(s string) bool {
			return bytes.Contains(source, []byte("`"+s)) || bytes.Contains(source, []byte("\""+s))
		}) {
			t.Errorf("%s: SQL belongs in package store", path)
		}
	})
}
