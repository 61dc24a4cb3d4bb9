package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestNothingDependsOnASurprisingOrderOfEvaluation(t *testing.T) {
	forEachGoFile(t, func(name string, _ []byte, file *ast.File, files *token.FileSet) {
		for pos, problem := range orderProblems(file) {
			t.Errorf("%s:%d: %s", name, files.Position(pos).Line, problem)
		}
	})
}

func TestSurprisingOrdersOfEvaluationAreRecognized(t *testing.T) {
	for body, want := range map[string]int{
		`return v, decode(&v)`:                       1,
		`return v.Text, decode(&v)`:                  1,
		`return v, scan(adapter{&v.At})`:             1,
		`return v, cmp.Or(check(), write())`:         1,
		`err := cmp.Or(check(), write())`:            1,
		`log(cmp.Or(readErr, write()))`:              1,
		`return v.Name, decode(&v.Names)`:            0,
		`return cmp.Or(name(), fallback()), nil`:     0,
		`return v, cmp.Or(save(), err)`:              0,
		`return v, cmp.Or(err, ctx.Err())`:           0,
		`sort(func() int { return cmp.Or(a, b()) })`: 0,
	} {
		code, err := parser.ParseExpr("func() (T, error) {" + body + "}")
		if err != nil {
			t.Fatal(err)
		}
		if got := len(orderProblems(code)); got != want {
			t.Errorf("%s: got %d problems, want %d", body, got, want)
		}
	}
}

// orderProblems has no type information, so it recognizes errors by variable names and function signatures.
func orderProblems(root ast.Node) map[token.Pos]string {
	problems := map[token.Pos]string{}
	checkError := func(e ast.Expr) {
		call, ok := e.(*ast.CallExpr)
		if ok && types.ExprString(call.Fun) == "cmp.Or" && slices.ContainsFunc(call.Args[1:], mayHaveEffects) {
			problems[e.Pos()] = "cmp.Or makes its later calls even after an error: check each error in turn"
		}
	}
	ast.PreorderStack(root, nil, func(n ast.Node, stack []ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			if slices.ContainsFunc(n.Args, isErrorVariable) {
				checkError(n)
			}
		case *ast.AssignStmt:
			if isErrorVariable(n.Lhs[0]) {
				checkError(n.Rhs[0])
			}
		case *ast.ReturnStmt:
			if len(n.Results) > 0 && returnsError(stack) {
				checkError(n.Results[len(n.Results)-1])
			}
			if passesAddressOfResult(n) {
				problems[n.Pos()] = "Go may read the result before the call changes it: make the call first"
			}
		}
		return true
	})
	return problems
}

var (
	errorVariable = regexp.MustCompile(`^err$|Err$`)
	pureErrorFunc = regexp.MustCompile(`^errors\.|\.(Errorf|Err)$`)
)

func isErrorVariable(e ast.Expr) bool {
	name, ok := e.(*ast.Ident)
	return ok && errorVariable.MatchString(name.Name)
}

func mayHaveEffects(e ast.Expr) bool {
	call, ok := e.(*ast.CallExpr)
	return ok && !pureErrorFunc.MatchString(types.ExprString(call.Fun))
}

// returnsError reports whether the last result of the innermost function is an error.
func returnsError(stack []ast.Node) bool {
	var results *ast.FieldList
	for _, n := range stack {
		switch f := n.(type) {
		case *ast.FuncDecl:
			results = f.Type.Results
		case *ast.FuncLit:
			results = f.Type.Results
		}
	}
	return results.NumFields() > 0 && types.ExprString(results.List[len(results.List)-1].Type) == "error"
}

// passesAddressOfResult reports whether s has the form "return v, f(&v)".
func passesAddressOfResult(s *ast.ReturnStmt) bool {
	for _, result := range s.Results {
		if _, ok := result.(*ast.CallExpr); !ok {
			continue
		}
		for n := range ast.Preorder(result) {
			address, ok := n.(*ast.UnaryExpr)
			if !ok || address.Op != token.AND {
				continue
			}
			if slices.ContainsFunc(s.Results, func(e ast.Expr) bool { return overlap(e, address.X) }) {
				return true
			}
		}
	}
	return false
}

// overlap reports whether result is the variable v, one of its fields, or a struct that contains it.
func overlap(result, v ast.Expr) bool {
	switch result.(type) {
	case *ast.Ident, *ast.SelectorExpr:
		a, b := types.ExprString(result)+".", types.ExprString(v)+"."
		return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
	}
	return false
}
