package celrules

import (
	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// ColumnsRead returns the columns that a policy reads. Nil means that it may read any, because it
// passes the row around or cannot be parsed.
func ColumnsRead(policy string) []string {
	env, err := actorEnv(cel.Variable("row", cel.DynType))
	if err != nil {
		return nil
	}
	parsed, issues := env.Parse(policy)
	if issues.Err() != nil {
		return nil
	}
	isRow := func(e ast.Expr) bool { return e.Kind() == ast.IdentKind && e.AsIdent() == "row" }
	columns, mentions := []string{}, 0
	ast.PostOrderVisit(parsed.NativeRep().Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		switch {
		case isRow(e):
			mentions++
		case e.Kind() == ast.SelectKind && isRow(e.AsSelect().Operand()):
			columns = append(columns, e.AsSelect().FieldName())
		case e.Kind() == ast.CallKind && e.AsCall().FunctionName() == operators.OptSelect && isRow(e.AsCall().Args()[0]):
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
