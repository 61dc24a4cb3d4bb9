package foreign

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"regexp"
	"strings"
	"text/template"
	"text/template/parse"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// Limits on templates and variables. docs/reference/limits.md lists them for users.
const (
	maxExpandedBytes = 4 << 20  // of the output, and of any one value
	maxComputedBytes = 32 << 20 // of all values of a template
	maxTemplateSteps = 50_000
	itemSize         = 32 // bytes that an item of a list or mapping counts, beside its text
)

const templateLimitHint = "check its loops, or render it with its own tool and import the result"

var (
	errTemplateSize = &yamlnode.LimitError{
		Reason: fmt.Sprintf("the template produces more than %d MiB", maxExpandedBytes>>20), Hint: templateLimitHint,
	}
	errTemplateSteps = &yamlnode.LimitError{
		Reason: fmt.Sprintf("the template takes more than %d steps", maxTemplateSteps), Hint: templateLimitHint,
	}
)

// A templateRun is the output of a template, and counts its work. text/template has no limits, and cannot be canceled.
type templateRun struct {
	out             strings.Builder
	steps, computed int
}

func executeWithinLimits(text string, data any, functions template.FuncMap) (string, error) {
	maps.Copy(functions, template.FuncMap{ // the built-in functions that can grow a value
		"print": fmt.Sprint, "println": fmt.Sprintln, "printf": fmt.Sprintf,
		"html": template.HTMLEscaper, "js": template.JSEscaper, "urlquery": template.URLQueryEscaper,
	})
	var run templateRun
	for name, function := range functions {
		functions[name] = run.guard(name, reflect.ValueOf(function))
	}
	t, err := template.New("").Option("missingkey=error").Funcs(functions).Parse(text)
	if err != nil {
		return "", err
	}
	for _, defined := range t.Templates() {
		addEmptyWrites(defined.Root)
	}
	err = t.Execute(&run, data)
	return run.out.String(), err
}

// addEmptyWrites makes each block and statement call Write, so that loops without output count, too.
func addEmptyWrites(blocks ...*parse.ListNode) {
	write := &parse.TextNode{NodeType: parse.NodeText}
	for _, block := range blocks {
		if block == nil {
			continue
		}
		nodes := []parse.Node{write}
		for _, n := range block.Nodes {
			nodes = append(nodes, n, write)
			switch n := n.(type) {
			case *parse.IfNode:
				addEmptyWrites(n.List, n.ElseList)
			case *parse.RangeNode:
				addEmptyWrites(n.List, n.ElseList)
			case *parse.WithNode:
				addEmptyWrites(n.List, n.ElseList)
			}
		}
		block.Nodes = nodes
	}
}

func (r *templateRun) Write(text []byte) (int, error) {
	if r.steps++; r.steps > maxTemplateSteps {
		return 0, errTemplateSteps
	}
	if r.out.Len()+len(text) > maxExpandedBytes {
		return 0, errTemplateSize
	}
	return r.out.Write(text)
}

// guard wraps a template function. text/template turns its panics into errors.
func (r *templateRun) guard(name string, function reflect.Value) any {
	call := function.Call
	if function.Type().IsVariadic() {
		call = function.CallSlice
	}
	return reflect.MakeFunc(function.Type(), func(args []reflect.Value) []reflect.Value {
		if predictSize(name, args) > maxExpandedBytes {
			panic(errTemplateSize)
		}
		results := call(args)
		size := sizeOf(results[0], 0)
		if r.computed += size; size > maxExpandedBytes || r.computed > maxComputedBytes {
			panic(errTemplateSize)
		}
		return results
	}).Interface()
}

var formatWidth = regexp.MustCompile(`%[^a-zA-Z%]*(\*|\d{3})`)

// predictSize estimates the result of a function from above, before it is allocated. It uses floats, which do not overflow.
func predictSize(name string, args []reflect.Value) (bytes float64) {
	size := func(i int) float64 { return float64(sizeOf(args[i], 0)) }
	number := func(v reflect.Value) float64 { return math.Abs(float64(v.Int())) }
	count := func(i int, part string) float64 { return float64(strings.Count(args[i].String(), part)) }
	switch name {
	case "repeat":
		return number(args[0]) * float64(args[1].Len())
	case "indent", "nindent":
		return number(args[0]) * (count(1, "\n") + 1)
	case "until":
		return number(args[0]) * itemSize
	case "untilStep":
		return (number(args[0]) + number(args[1])) * itemSize
	case "seq":
		for _, n := range args[0].Seq2() {
			bytes += number(n) * itemSize
		}
		return bytes
	case "replace":
		return count(2, args[0].String()) * float64(args[1].Len())
	case "regexReplaceAll", "regexReplaceAllLiteral", "mustRegexReplaceAll", "mustRegexReplaceAllLiteral":
		return size(1) * float64(args[2].Len())
	case "join":
		return float64(args[0].Len()) * size(1) / itemSize
	case "uniq", "mustUniq": // compares each item with every other
		return math.Pow(size(0)/itemSize, 2)
	case "printf":
		const maxWidth = 1e6 // of package fmt
		return (count(0, "[")+1)*size(1) + maxWidth*float64(len(formatWidth.FindAllString(args[0].String(), -1)))
	}
	for i := range args {
		bytes += size(i)
	}
	return bytes
}

// sizeOf measures a value as if it were written out, and stops past the limit.
func sizeOf(v reflect.Value, depth int) int {
	size := itemSize
	switch v.Kind() {
	case reflect.Interface:
		return sizeOf(v.Elem(), depth)
	case reflect.String:
		return size + v.Len()
	case reflect.Slice, reflect.Map:
		for key, item := range v.Seq2() {
			if size > maxExpandedBytes || depth > yamlnode.MaxDepth {
				return maxExpandedBytes + 1
			}
			size += sizeOf(key, depth) - itemSize + sizeOf(item, depth+1)
		}
	}
	return size
}
