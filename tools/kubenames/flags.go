package main

import (
	"fmt"
	"go/ast"
	"go/types"
	"regexp"
	"strings"
)

// commandConstructors names the function in cmd/PROGRAM/app that sets up each program.
var commandConstructors = map[string]string{
	"kube-apiserver":          "NewAPIServerCommand",
	"kube-controller-manager": "NewControllerManagerCommand",
	"kube-scheduler":          "NewSchedulerCommand",
	"kube-proxy":              "NewProxyCommand",
	"kubelet":                 "NewKubeletCommand",
}

// implicitFlags appear in no call in the sources. Libraries add them, or they come from the global flag sets.
var implicitFlags = []struct {
	programs string // a regular expression
	last     int    // last minor that has them; 0 if they still exist
	names    string
}{
	{".", 0, "help version feature-gates v vmodule log-flush-frequency"},
	{".", 25, "add-dir-header alsologtostderr log-backtrace-at log-dir log-file log-file-max-size logtostderr one-output skip-headers skip-log-headers stderrthreshold"},
	{"kubelet", 0, "housekeeping-interval"},           // of cAdvisor
	{"kube-proxy", 0, "boot-id-file machine-id-file"}, // of cAdvisor
}

var (
	// definesVar and definesValue match the methods of pflag.FlagSet that take a flag's name as their second and first argument.
	definesVar    = regexp.MustCompile(`^(\w*Var|VarPF|\w*VarP)$`)
	definesValue  = regexp.MustCompile(`^(Bool|String|Duration|U?[iI]nt\d*|Float\d+|StringSlice|StringArray)P?$`)
	definesScalar = regexp.MustCompile(`^(Bool|Int|Uint|Float|Duration)\d*(Var)?P?$`)
	// copiesGlobal matches the helpers that copy a flag from a global flag set.
	copiesGlobal = regexp.MustCompile(`^(register|registerDeprecated|pflagRegister|Register)$`)
	flagName     = regexp.MustCompile(`^[a-z][a-zA-Z0-9_-]*$`)
)

func (s *source) flagEntries(program string) []entry {
	flags := s.flagsFrom("k8s.io/kubernetes/cmd/"+program+"/app", commandConstructors[program])
	for _, i := range implicitFlags {
		if regexp.MustCompile(i.programs).MatchString(program) && (i.last == 0 || s.minor <= i.last) {
			flags.add("", strings.Fields(i.names)...)
		}
	}
	return flags.entries(program)
}

// flagTypes maps each flag to the type of its value: bool, int, uint, float, duration, or "" for any other.
type flagTypes map[string]string

// add records flags. A flag that is defined with two different types gets the type "".
func (f flagTypes) add(valueType string, names ...string) {
	for _, name := range names {
		if !flagName.MatchString(name) {
			continue
		}
		name = strings.ReplaceAll(name, "_", "-")
		if known, ok := f[name]; ok && known != valueType {
			f[name] = ""
		} else {
			f[name] = valueType
		}
	}
}

func (f flagTypes) entries(program string) (all []entry) {
	for name, valueType := range f {
		all = append(all, entry{program, name, valueType})
	}
	return all
}

// flagsFrom lists the flags defined in all code that is reachable from a function.
func (s *source) flagsFrom(path, function string) flagTypes {
	flags := flagTypes{}
	start := s.lookup(path, function)
	if start == nil {
		s.failf("%s has no function %s", path, function)
		return flags
	}
	seen := map[ast.Node]bool{}
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			flags.add(flagValueType(lastName(n.Fun)), s.flagsDefinedBy(n)...)
		case *ast.Ident:
			for _, body := range s.codeOf(s.info.Uses[n]) {
				if !seen[body] {
					seen[body] = true
					ast.Inspect(body, visit)
				}
			}
		}
		return true
	}
	ast.Inspect(start, visit)
	return flags
}

// flagValueType returns the value type of a flag defined by the given pflag.FlagSet method.
func flagValueType(method string) string {
	if match := definesScalar.FindStringSubmatch(method); match != nil {
		return strings.ToLower(match[1])
	}
	return ""
}

// codeOf returns the code that defines an object. For an interface's AddFlag… method, it returns every method of that name in
// the interface's package.
func (s *source) codeOf(o types.Object) (code []ast.Node) {
	if body := s.bodies[o]; body != nil {
		return []ast.Node{body}
	}
	if _, ok := o.(*types.Func); !ok || !strings.HasPrefix(o.Name(), "AddFlag") {
		return nil
	}
	for other, body := range s.bodies {
		if other.Pkg() == o.Pkg() && other.Name() == o.Name() {
			code = append(code, body)
		}
	}
	return code
}

func (s *source) flagsDefinedBy(call *ast.CallExpr) []string {
	var name ast.Expr
	switch method, n := lastName(call.Fun), len(call.Args); {
	case definesVar.MatchString(method) && n >= 3:
		name = call.Args[1]
	case definesValue.MatchString(method) && n >= 3:
		name = call.Args[0]
	case copiesGlobal.MatchString(method) && n >= 3:
		name = call.Args[2]
	case method == "Register" && n == 2:
		name = call.Args[1]
	default:
		return nil
	}

	// The two backends of the audit log share their code: fmt.Sprintf("audit-%s-batch-max-size", pluginName).
	if format, ok := name.(*ast.CallExpr); ok && lastName(format.Fun) == "Sprintf" {
		return []string{fmt.Sprintf(s.stringValue(format.Args[0]), "log"), fmt.Sprintf(s.stringValue(format.Args[0]), "webhook")}
	}
	return []string{s.stringValue(name)}
}
