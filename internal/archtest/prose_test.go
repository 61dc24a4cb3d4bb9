package archtest

import (
	"go/ast"
	"go/token"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// An error carries its cause, suggested commands and locations as data, so that no code parses its text and the text can change.
// The exceptions are listed here with their reasons.
var (
	patternsRead = map[string]string{
		`talos-manager (server|operation`:       "operations that an earlier release has stopped have their ways on in the hint only",
		`(power on|soft reset|hard reset|power`: "operations of an earlier release have their restarts in the log only",
		`[^\s]*[0-9][^\s]*`:                     "operations that stopped without a cause are alike by their text",
		`(^|[^\w.-])`:                           "the same",
		`url\("([^"/]+\.woff2)"\)`:              "a style sheet",
		`["']?[A-Za-z0-9_][A-Za-z0-9_./-]*$`:    "what a person types",
		`\$\{[a-z0-9_.-]*$`:                     "what a person types",
		`fleet.VariableName`:                    "variables in a patch",
		`bearer|basic`:                          "secrets in a patch",
		`^# Recipe ([a-z0-9-]+) for Talos`:      "patches of an earlier release know their recipe by this comment",
		`^(/dev/.*|(sd|hd|vd|xvd)[a-z]+[0-9]*`:  "names of disks",
		`^/proc/(\d+|self`:                      "names of files",
		`[^a-z0-9]+`:                            "a name is made of an address",
		`\bFILE\b`:                              "a place in a command, to be filled in",
		`^[^\s:{}]+\.(ya?ml|json)$`:             "what a person types",
		`([,"]|$)`:                              "the same",
	}
	textsRead = map[string]string{
		`"not supported for learner"`:                         "etcd says it",
		`strings.HasPrefix(err.Error(), "required flag(s)")`:  "the library for commands says it",
		`strings.Contains(err.Error(), "flags in the group")`: "the same",
		`strings.Contains(e.Hint, "context add")`:             "managers of an earlier release say no more",
		`strings.HasPrefix(e.Hint, "/openapi.json")`:          "the same",
		`strings.Contains(o.Error.Message, name)`:             "a name that is in the text already is not said twice",
	}
)

var ourCommandPattern = regexp.MustCompile(`talos-manager (server|operation|cluster|account|config|schematic|ssh-key|vswitch) [a-z]`)

func TestNoCodeParsesOurMessages(t *testing.T) {
	readers := []string{"web", "operation", "manage", "patches", "redact", "api", "cli", "reconcile", "condition"}
	used := map[string]bool{}
	known := func(text string, all map[string]string) bool {
		for _, part := range slices.Collect(maps.Keys(all)) {
			if strings.Contains(text, part) {
				used[part] = true
				return true
			}
		}
		return false
	}
	forEachGoFile(t, func(path string, source []byte, file *ast.File, files *token.FileSet) {
		if strings.HasSuffix(path, "_test.go") || strings.Contains(path, "test/") {
			return
		}
		reads := slices.ContainsFunc(readers, func(name string) bool { return strings.HasPrefix(path, "internal/"+name+"/") })
		ast.Inspect(file, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			text := string(source[files.Position(call.Pos()).Offset:files.Position(call.End()).Offset])
			switch name, _, _ := strings.Cut(text, "("); {
			case reads && name == "regexp.MustCompile" && !known(text, patternsRead):
				t.Errorf("%s: %s: is it one of our own texts? Then have it carry what is read there as data; else name the pattern in internal/archtest", files.Position(call.Pos()), text)
			case reads && stringSearchFuncs[name] && isUserMessage(call.Args[0]) && !known(text, textsRead):
				t.Errorf("%s: %s reads a message: have it carry that as data (fleet.Error has Cause, Places and Way)", files.Position(call.Pos()), text)
			case callsOneOf(call, "WithHint", "Advise") && !strings.HasPrefix(path, "internal/cli/") && hasMatchingLiteralArg(call, ourCommandPattern):
				t.Errorf("%s: a command in a hint is made by fleet.Do, so that pages have a button for it", files.Position(call.Pos()))
			}
			return true
		})
	})

	for _, part := range slices.Sorted(maps.Keys(patternsRead)) {
		if !used[part] {
			t.Errorf("nobody reads %s any more: take it off the list", part)
		}
	}
	for _, part := range slices.Sorted(maps.Keys(textsRead)) {
		if !used[part] {
			t.Errorf("nobody asks %s any more: take it off the list", part)
		}
	}
}

var stringSearchFuncs = map[string]bool{
	"strings.Contains": true, "strings.HasPrefix": true, "strings.HasSuffix": true, "strings.Index": true,
	"strings.Cut": true, "strings.CutPrefix": true, "strings.CutSuffix": true,
}

// isUserMessage reports whether an expression uses a message that is meant for people.
func isUserMessage(text ast.Expr) (is bool) {
	ast.Inspect(text, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok && slices.Contains([]string{"Error", "Hint", "Message", "WaitingFor", "StateWhy", "Reason"}, s.Sel.Name) {
			is = true
		}
		return true
	})
	return is
}

func callsOneOf(call *ast.CallExpr, names ...string) bool {
	s, ok := call.Fun.(*ast.SelectorExpr)
	return ok && slices.Contains(names, s.Sel.Name)
}

func hasMatchingLiteralArg(call *ast.CallExpr, pattern *regexp.Regexp) bool {
	return slices.ContainsFunc(call.Args, func(arg ast.Expr) (has bool) {
		ast.Inspect(arg, func(n ast.Node) bool {
			if l, ok := n.(*ast.BasicLit); ok && pattern.MatchString(l.Value) {
				has = true
			}
			return true
		})
		return has
	})
}
