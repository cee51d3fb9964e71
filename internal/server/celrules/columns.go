package celrules

import (
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// ColumnsRead returns the columns that a policy reads. Nil means that it may read any, because it
// passes the row around or cannot be parsed.
func ColumnsRead(policy string) []string { return fieldsRead("row", policy) }

// InputsRead is [ColumnsRead] for the inputs that the guard of a query reads.
func InputsRead(guard string) []string { return fieldsRead("input", guard) }

func fieldsRead(variable, expression string) []string {
	env, err := parserEnv()
	if err != nil {
		return nil
	}
	parsed, issues := env.Parse(expression)
	if issues.Err() != nil {
		return nil
	}
	isVariable := func(e ast.Expr) bool { return e.Kind() == ast.IdentKind && e.AsIdent() == variable }
	columns, mentions := []string{}, 0
	ast.PostOrderVisit(parsed.NativeRep().Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		switch {
		case isVariable(e):
			mentions++
		case e.Kind() == ast.SelectKind && isVariable(e.AsSelect().Operand()):
			columns = append(columns, e.AsSelect().FieldName())
		case e.Kind() == ast.CallKind && e.AsCall().FunctionName() == operators.OptSelect && isVariable(e.AsCall().Args()[0]):
			if name, ok := e.AsCall().Args()[1].AsLiteral().(types.String); ok {
				columns = append(columns, string(name))
			}
		}
	}))
	if mentions > len(columns) {
		return nil
	}
	return columns
}
