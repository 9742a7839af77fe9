package repotest_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

var (
	formatVerb = regexp.MustCompile(`%(\[\d\])?[-+#.\d]*[a-zA-Z%]`)
	// A command, and a value before the punctuation that would end it.
	commandWithValue = regexp.MustCompile("(^|[:`(\n]|&&|\\b(run|type|with|do|sudo)) *(leasehold|systemctl|journalctl|openssl|chmod|chown|chgrp|setfacl|usermod|sysctl|scp|ssh|mkdir|cp|mv|rm|ls|ip|ss) " +
		"([^\n`,;:.()]|[:.]\\S)*\x00")
)

// textOf returns the text that an expression makes, with a NUL for each value that package shell has not quoted.
func textOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			return textOf(e.X) + textOf(e.Y)
		}
	case *ast.CallExpr:
		if isSelector(e.Fun, "shell", "Command", "Word") {
			return "quoted"
		}
		for i, arg := range e.Args {
			if format, values := textOf(arg), e.Args[i+1:]; formatVerb.MatchString(format) {
				return formatted(format, values)
			}
		}
	}
	return "\x00"
}

func formatted(format string, values []ast.Expr) string {
	n := 0
	return formatVerb.ReplaceAllStringFunc(format, func(verb string) string {
		if verb == "%%" {
			return ""
		}
		if n++; verb[1] == '[' {
			n = int(verb[2] - '0')
		}
		if n > len(values) || strings.ContainsAny(verb, "dox") {
			return "0"
		}
		return textOf(values[n-1])
	})
}

// unquoted returns the expressions that put a value into a command without package shell, or give shell.Command the wrong number of values.
func unquoted(root ast.Node) (found []ast.Expr) {
	ast.Inspect(root, func(n ast.Node) bool {
		e, ok := n.(ast.Expr)
		if call, ok := n.(*ast.CallExpr); ok && isSelector(call.Fun, "shell", "Command") && !call.Ellipsis.IsValid() {
			if strings.Count(textOf(call.Args[0]), "%s") != len(call.Args)-1 {
				found = append(found, e)
			}
			return false
		}
		wrong := ok && commandWithValue.MatchString(textOf(e))
		if wrong {
			found = append(found, e)
		}
		return !wrong
	})
	return found
}

func TestPrintedCommandsAreQuoted(t *testing.T) {
	for _, f := range parseTree(t) {
		if f.test || f.generated || strings.Contains(f.dir, "test") {
			continue
		}
		for _, e := range unquoted(f.ast) {
			t.Errorf("%s: make the command with shell.Command: %q", f.fset.Position(e.Pos()), commandWithValue.FindString(textOf(e)))
		}
	}
}

func TestQuotingRuleCanFail(t *testing.T) {
	for source, want := range map[string]int{
		`"run: leasehold remove " + name`:                             1,
		`fmt.Errorf("%d: "+"leasehold sources forget %s", n, name)`:   1,
		`shell.Command("leasehold remove %s")`:                        1,
		`"run: " + shell.Command("leasehold remove %s", name)`:        0,
		`fmt.Errorf("%s: chmod 600 %s", name, shell.Word(name))`:      0,
		`fmt.Errorf("run leasehold status. The node %s is up", name)`: 0,
	} {
		e, err := parser.ParseExpr(source)
		errtest.Must(t, err)
		if got := len(unquoted(e)); got != want {
			t.Errorf("%s: found %d, want %d", source, got, want)
		}
	}
}
