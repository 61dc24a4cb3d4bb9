package cli

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// hintSite is a place in the source that suggests one of our commands.
type hintSite struct {
	where, text string // file:line, and the text with "…" for run-time values
	pattern     *regexp.Regexp
}

// findHintSites finds the string expressions in the source that contain our commands. Help texts do not count as hints.
func findHintSites(t *testing.T, root *cobra.Command) (all []hintSite) {
	t.Helper()
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if path == filepath.Join("..", "fleet", "condition") {
			return fs.SkipDir // remedies of causes need running nodes; package reconcile tests them
		}
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, "_templ.go") {
			return err
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(node ast.Node) bool {
			if field, ok := node.(*ast.KeyValueExpr); ok {
				if name, ok := field.Key.(*ast.Ident); ok && (name.Name == "Example" || name.Name == "Long") {
					return false
				}
			}
			e, ok := node.(ast.Expr)
			if !ok {
				return true
			}
			text, hasLiteral := exprText(e)
			if !hasLiteral || !containsCommand(root, text) {
				return true
			}
			like := regexp.QuoteMeta(strings.Join(strings.Fields(text), " "))
			like = strings.NewReplacer(runtimeValue, ".*", "FILE", ".*").Replace(like) // FILE may be replaced by a real name
			where := strings.TrimPrefix(filepath.ToSlash(files.Position(e.Pos()).String()), "../")
			all = append(all, hintSite{where, strings.ReplaceAll(text, runtimeValue, "…"), regexp.MustCompile(like)})
			return false
		})
		return nil
	})
	if err != nil || len(all) < 100 {
		t.Fatalf("%d hints were found: %v", len(all), err)
	}

	return all
}

// commandPattern matches one of our commands in a text.
var commandPattern = regexp.MustCompile("talos-manager ([a-z][a-z-]*) ([a-z][a-z0-9-]*|" + runtimeValue + ")")

func containsCommand(root *cobra.Command, text string) bool {
	for _, m := range commandPattern.FindAllStringSubmatch(text, -1) {
		if c, _, err := root.Find(m[1:2]); err == nil && c.HasSubCommands() && c != root { // otherwise it may be prose
			return true
		}
	}
	return false
}

// runtimeValue is the placeholder for text that is only known at run time.
const runtimeValue = "\x00"

// exprText returns the text that an expression produces. hasLiteral is false if no part of it is a literal.
func exprText(e ast.Expr) (text string, hasLiteral bool) {
	switch e := e.(type) {
	case *ast.BasicLit:
		return stringLiteral(e), e.Kind == token.STRING
	case *ast.ParenExpr:
		return exprText(e.X)
	case *ast.BinaryExpr:
		left, one := exprText(e.X)
		right, other := exprText(e.Y)
		return left + right, e.Op == token.ADD && (one || other)
	case *ast.CallExpr:
		if words := commandCallWords(e); words != nil {
			for i := range words {
				if words[i] == "" {
					words[i] = runtimeValue
				}
			}
			return "talos-manager " + fleet.CommandLine(words[0], "", words[1:]...), true
		}
		return formatCallText(e)
	}
	return runtimeValue, false
}

var formatVerbPattern = regexp.MustCompile(`%[-+# 0-9.]*[a-zA-Z%]`)

// formatCallText returns the text that a printf-style call produces.
func formatCallText(call *ast.CallExpr) (string, bool) {
	for i, arg := range call.Args {
		format, hasLiteral := exprText(arg)
		if _, inner := arg.(*ast.CallExpr); !hasLiteral || inner || !strings.Contains(format, "%") {
			continue
		}
		rest := call.Args[i+1:]
		return formatVerbPattern.ReplaceAllStringFunc(format, func(verb string) string {
			if verb == "%%" {
				return "%"
			}
			if len(rest) == 0 {
				return runtimeValue
			}
			text, _ := exprText(rest[0])
			rest = rest[1:]
			return text
		}), true
	}
	return runtimeValue, false
}
