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
	allowedPatterns = map[string]string{
		`talos-manager (server|operation`:       "earlier releases stored the suggested commands only in the hint",
		`(power on|soft reset|hard reset|power`: "earlier releases recorded restarts only in the log",
		`url\("([^"/]+\.woff2)"\)`:              "a style sheet",
		`["']?[A-Za-z0-9_][A-Za-z0-9_./-]*$`:    "what a person types",
		`\$\{[a-z0-9_.-]*$`:                     "what a person types",
		`fleet.VariableNamePattern`:             "variables in a patch",
		`(own-extensions/`:                      "names of images in containerd's errors",
		`topology|label|annotation`:             "fields of a patch",
		`[^/@]*:[^/@]*@`:                        "a password in an option",
		`(copy|move)`:                           "operations of a JSON patch",
		`bearer|basic`:                          "secrets in a patch",
		`^# Recipe ([a-z0-9-]+) for Talos`:      "earlier releases named a patch's recipe only in this comment",
		`^(/dev/.*|(sd|hd|vd|xvd)[a-z]+[0-9]*`:  "names of disks",
		`\bkms["']?:`:                           "a key in a patch",
		`[0-9a-fA-F:]+`:                         "an address in a patch",
		`{43}$`:                                 "the challenge of a login",
		`a-z0-9._+@-]`:                          "user names",
		`bootstrap_disk_wwid`:                   "variables in a patch of the Rails application",
		`(?m)^---`:                              "its documents",
		`"?kind"?`:                              "their kinds",
		`^/proc/(\d+|self`:                      "names of files",
		`[a-z](?:[-a-z0-9]{0,22}`:               "derives a name for an own port from that of a service or pod",
		`[^a-z0-9]+`:                            "derives a name from an address",
		`'[^']*'|"[^"]*"`:                       "the words of an example in a help text",
		`\bFILE\b`:                              "a placeholder in a command",
		`^[^\s:{}]+\.(ya?ml|json)$`:             "what a person types",
		`([,"]|$)`:                              "the same",
	}
	allowedMessageSearches = map[string]string{
		`"transform"`:                 "a message of kube-apiserver",
		`"decrypt"`:                   "the same",
		`"only one member"`:           "a message of Talos",
		`"not supported for learner"`: "a message of etcd",
		`strings.HasPrefix(err.Error(), "required flag(s)")`:  "a message of cobra",
		`strings.Contains(err.Error(), "flags in the group")`: "the same",
		`strings.HasPrefix(e.Hint, "/openapi.json")`:          "earlier releases send no other sign",
		`strings.Contains(o.Error.Message, name)`:             "avoids repeating a name",
	}
)

var ourCommandPattern = regexp.MustCompile(`talos-manager (server|operation|cluster|account|config|schematic|ssh-key|vswitch) [a-z]`)

func TestNoCodeParsesOurMessages(t *testing.T) {
	readers := []string{"serve/web", "serve/api", "operation", "manage", "machineconfig/redact", "cli", "fleet/condition"}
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
			case reads && name == "regexp.MustCompile" && !known(text, allowedPatterns):
				t.Errorf("%s: %s: if this parses our own message, carry the value as data instead; otherwise add the pattern to allowedPatterns in test/archtest", files.Position(call.Pos()), text)
			case reads && stringSearchFuncs[name] && isUserMessage(call.Args[0]) && !known(text, allowedMessageSearches):
				t.Errorf("%s: %s parses a message: carry the value as data instead (fleet.Error has Cause, Locations and SuggestedField)", files.Position(call.Pos()), text)
			case callsOneOf(call, "WithHint", "Advicef") && !strings.HasPrefix(path, "internal/cli/") && hasMatchingLiteralArg(call, ourCommandPattern):
				t.Errorf("%s: build a command in a hint with fleet.Command, so that pages can show a button for it", files.Position(call.Pos()))
			}
			return true
		})
	})

	for _, part := range slices.Sorted(maps.Keys(allowedPatterns)) {
		if !used[part] {
			t.Errorf("pattern %s is no longer used: remove it from allowedPatterns", part)
		}
	}
	for _, part := range slices.Sorted(maps.Keys(allowedMessageSearches)) {
		if !used[part] {
			t.Errorf("%s is no longer used: remove it from allowedMessageSearches", part)
		}
	}
}

var stringSearchFuncs = map[string]bool{
	"strings.Contains": true, "strings.HasPrefix": true, "strings.HasSuffix": true, "strings.Index": true,
	"strings.Cut": true, "strings.CutPrefix": true, "strings.CutSuffix": true,
}

// isUserMessage reports whether an expression uses a message that is meant for people.
func isUserMessage(expr ast.Expr) (found bool) {
	ast.Inspect(expr, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok && slices.Contains([]string{"Error", "Hint", "Message", "WaitingFor", "StateReason", "Reason"}, s.Sel.Name) {
			found = true
		}
		return true
	})
	return found
}

func callsOneOf(call *ast.CallExpr, names ...string) bool {
	s, ok := call.Fun.(*ast.SelectorExpr)
	return ok && slices.Contains(names, s.Sel.Name)
}

func hasMatchingLiteralArg(call *ast.CallExpr, pattern *regexp.Regexp) bool {
	return slices.ContainsFunc(call.Args, func(arg ast.Expr) (found bool) {
		ast.Inspect(arg, func(n ast.Node) bool {
			if l, ok := n.(*ast.BasicLit); ok && pattern.MatchString(l.Value) {
				found = true
			}
			return true
		})
		return found
	})
}
