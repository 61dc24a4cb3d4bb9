package cli

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// Every command and flag that a hint names exists.
func TestCommandsOfHintsExist(t *testing.T) {
	t.Parallel()
	p := newSilentProgram()
	root, n := p.root(), 0
	known := func(where, noun, verb string) *cobra.Command {
		n++
		c, rest, err := root.Find(append([]string{noun}, strings.Fields(verb)...))
		group := len(rest) == 0 && c.HasParent() && c.Parent() != root // such as cluster access
		if err != nil || c.HasSubCommands() && c != root && !group || len(rest) > 0 && c == root {
			t.Errorf("%s: there is no command %s %s", where, noun, verb)
			return nil
		}
		return c
	}
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, "_templ.go") {
			return err
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(node ast.Node) bool {
			if node == nil {
				return true
			}
			where := files.Position(node.Pos()).String()
			if call, ok := node.(*ast.CallExpr); ok {
				if words := commandCallWords(call); len(words) > 0 {
					noun, verb, _ := strings.Cut(words[0], " ")
					c := known(where, noun, verb)
					for _, word := range words[1:] {
						flag, _, _ := strings.Cut(word, "=")
						if name, is := strings.CutPrefix(flag, "--"); is && name != "" && c != nil && c.Flags().Lookup(name) == nil {
							t.Errorf("%s: %s has no flag --%s", where, words[0], name)
						}
					}
				}
			}
			for _, m := range commandPattern.FindAllStringSubmatch(stringLiteral(node), -1) {
				if c, _, err := root.Find(m[1:2]); err == nil && c.HasSubCommands() && c != root { // otherwise it may be prose
					known(where, m[1], m[2])
				}
			}
			return true
		})
		return nil
	})
	if err != nil || n < 100 {
		t.Errorf("%d commands were found: %v", n, err)
	}
}

// commandCallWords returns the literal arguments of a call of fleet.Command, or nil for any other call.
func commandCallWords(call *ast.CallExpr) (words []string) {
	name := ""
	switch f := call.Fun.(type) {
	case *ast.Ident:
		name = f.Name
	case *ast.SelectorExpr:
		if x, ok := f.X.(*ast.Ident); ok && x.Name == "fleet" {
			name = f.Sel.Name
		}
	}
	if name != "Command" || len(call.Args) == 0 || stringLiteral(call.Args[0]) == "" {
		return nil
	}
	for _, arg := range call.Args {
		if l, ok := arg.(*ast.BasicLit); !ok || l.Value != `""` {
			words = append(words, stringLiteral(arg))
		}
	}
	return words
}

func stringLiteral(node ast.Node) string {
	l, ok := node.(*ast.BasicLit)
	if !ok || l.Kind != token.STRING {
		return ""
	}
	text, _ := strconv.Unquote(l.Value)
	return text
}
