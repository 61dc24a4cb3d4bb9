// Newfiles checks the Go files that were added after release 0.4.0 for unhandled errors and long lines.
//
//	newfiles DIRECTORY
//
// The older files are listed in exempt.txt, so that the check needs no Git history. Generated files and testdata are
// exempt, too. To ignore an error, assign it to _, or end the line with "//nolint:errcheck // reason".
package main

import (
	_ "embed"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/kisielk/errcheck/errcheck"
	"golang.org/x/tools/go/packages"
)

const maxColumns = 140 // a tab counts as one

//go:embed exempt.txt
var exemptFiles string

var (
	generated = regexp.MustCompile(`(?m)^// Code generated .* DO NOT EDIT\.$`)
	nolint    = regexp.MustCompile(`//nolint:errcheck // \S`)
	// A deferred cleanup has no caller left to tell. Code that writes a file must also call Close and check that.
	deferredCleanup = regexp.MustCompile(`^\s*defer (\S+\.Close\(\)|os\.Remove(All)?\()`)
)

// uncheckedFuncs print to terminals and HTTP responses, where a failed write cannot be reported.
var uncheckedFuncs = []string{"fmt.Fprint", "fmt.Fprintf", "fmt.Fprintln"}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: newfiles DIRECTORY")
		os.Exit(2)
	}
	problems, err := check(os.Args[1], strings.Split(exemptFiles, "\n"))
	if err != nil {
		problems = append(problems, err.Error())
	}
	if len(problems) > 0 {
		fmt.Fprintln(os.Stderr, strings.Join(problems, "\n"))
		os.Exit(1)
	}
}

// sourceFile is a Go file. Its name is relative to the checked directory.
type sourceFile struct {
	name  string
	lines []string
}

// check returns the problems of the Go files below root that are not exempt.
func check(root string, exempt []string) ([]string, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	if root, err = filepath.EvalSymlinks(root); err != nil { // WalkDir does not follow a link
		return nil, err
	}
	files, err := readNewFiles(root, exempt)
	if err != nil {
		return nil, err
	}

	var problems []string
	dirsByModule := map[string][]string{}
	for path, f := range files {
		problems = append(problems, f.longLines()...)
		module := moduleOf(path)
		dirsByModule[module] = append(dirsByModule[module], filepath.Dir(path))
	}
	for _, module := range slices.Sorted(maps.Keys(dirsByModule)) {
		found, err := unhandledErrors(module, dirsByModule[module], files)
		if err != nil {
			return nil, err
		}
		problems = append(problems, found...)
	}
	slices.Sort(problems)
	return slices.Compact(problems), nil // a package and its test variant have the same files
}

// readNewFiles returns the files to check, by absolute path.
func readNewFiles(root string, exempt []string) (map[string]sourceFile, error) {
	files := map[string]sourceFile{}
	return files, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == root {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || d.Name() == "node_modules" || strings.HasPrefix(d.Name(), ".")) {
			return fs.SkipDir
		}
		name := filepath.ToSlash(path[len(root)+1:])
		if d.IsDir() || filepath.Ext(name) != ".go" || slices.Contains(exempt, name) {
			return nil
		}
		text, err := os.ReadFile(path)
		if err == nil && !generated.Match(text) {
			files[path] = sourceFile{name, strings.Split(string(text), "\n")}
		}
		return err
	})
}

func (f sourceFile) longLines() (problems []string) {
	for i, line := range f.lines {
		if n := utf8.RuneCountInString(line); n > maxColumns {
			problems = append(problems, fmt.Sprintf("%s:%d: %d columns, the limit is %d", f.name, i+1, n, maxColumns))
		}
	}
	return problems
}

// moduleOf returns the directory of the go.mod that a file belongs to.
func moduleOf(path string) string {
	dir := filepath.Dir(path)
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
	}
	return dir
}

// unhandledErrors runs errcheck on some packages of a module, and returns what it finds in files.
func unhandledErrors(module string, dirs []string, files map[string]sourceFile) (problems []string, err error) {
	loaded, err := packages.Load(&packages.Config{
		Mode: packages.NeedName | packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesInfo,
		Dir:  module, Tests: true, BuildFlags: []string{"-tags=e2e"},
	}, dirs...)
	if err != nil {
		return nil, err
	}
	checker := errcheck.Checker{Exclusions: errcheck.Exclusions{
		Symbols:          slices.Concat(errcheck.DefaultExcludedSymbols, uncheckedFuncs),
		BlankAssignments: true, TypeAssertions: true,
	}}
	for _, pkg := range loaded {
		if len(pkg.Errors) > 0 {
			return nil, fmt.Errorf("load %s: %w", pkg.ID, pkg.Errors[0])
		}
		for _, e := range checker.CheckPackage(pkg).UncheckedErrors {
			f, isNew := files[e.Pos.Filename]
			if isNew && !nolint.MatchString(e.Line) && !deferredCleanup.MatchString(e.Line) {
				problems = append(problems, fmt.Sprintf("%s:%d: unhandled error: %s", f.name, e.Pos.Line, e.Line))
			}
		}
	}
	return problems, nil
}
