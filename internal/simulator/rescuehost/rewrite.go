package rescuehost

import (
	"fmt"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// parseScript parses a script and rewrites two features that the interpreter lacks. Its background jobs are goroutines
// that inherit no open files, and it has no file descriptors above 2. runProcessCommand implements the new commands:
//
//	X &            { __fork; { __start; ( X ) || :; __exit; } </dev/null & }
//	exec 9>file    __open 9 file
func parseScript(name, text string) (*syntax.File, error) {
	script, err := syntax.NewParser().Parse(strings.NewReader(text), name)
	if err != nil {
		return nil, err
	}

	var jobs []*syntax.Stmt
	for node := range syntax.Preorder(script) {
		switch node := node.(type) {
		case *syntax.ParamExp:
			// The interpreter would answer with the ids of the real process.
			if node.Param != nil && slices.Contains([]string{"$", "!", "PPID"}, node.Param.Value) {
				return nil, fmt.Errorf("$%s: not simulated", node.Param.Value)
			}
		case *syntax.Stmt:
			rewriteExec(node)
			if node.Background {
				jobs = append(jobs, node)
			}
		}
	}
	for _, job := range jobs {
		rewriteJob(job)
	}
	return script, nil
}

func rewriteExec(st *syntax.Stmt) {
	call, ok := st.Cmd.(*syntax.CallExpr)
	if !ok || len(call.Args) != 1 || call.Args[0].Lit() != "exec" || len(st.Redirs) != 1 {
		return
	}
	r := st.Redirs[0]
	if r.Op != syntax.RdrOut || r.N == nil || slices.Contains([]string{"0", "1", "2"}, r.N.Value) {
		return
	}
	open := mustParseCommand("__open " + r.N.Value).(*syntax.CallExpr)
	open.Args = append(open.Args, r.Word)
	st.Cmd, st.Redirs = open, nil
}

func rewriteJob(st *syntax.Stmt) {
	outer := mustParseCommand("{ __fork; { __start; ( X ) || :; __exit; } </dev/null & }").(*syntax.Block)
	job := outer.Stmts[1]
	job.Redirs = append(job.Redirs, st.Redirs...)
	body := job.Cmd.(*syntax.Block).Stmts[1].Cmd.(*syntax.BinaryCmd).X.Cmd.(*syntax.Subshell)
	body.Stmts = []*syntax.Stmt{{Cmd: st.Cmd, Negated: st.Negated}}
	st.Cmd, st.Background, st.Negated, st.Redirs = outer, false, false, nil
}

func mustParseCommand(text string) syntax.Command {
	script, err := syntax.NewParser().Parse(strings.NewReader(text), "")
	if err != nil {
		panic(err)
	}
	return script.Stmts[0].Cmd
}
