package query

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// statement compiles the SELECT of a query or a set.
type statement struct {
	*compiler
	spec     Set
	shadowed bool      // entities replace their tables
	asRole   bool      // see [Definition.RowSecurity]
	denyList *denyList // nil unless it is one
	text     sqltext.Tokens
	params   []*sqlParam
	info     *sqlinfo.Select // of the text as written
	out      *derived
	// lacking are the withheld relations whose rows could change the result.
	lacking []row.Name
}

// sqlParam is a parameter of a statement. All its mentions share one placeholder, which GROUP BY
// needs to recognize an expression.
type sqlParam struct {
	arg
	pos  int
	list bool
	cast string // for PostgreSQL
}

// statement compiles a SELECT, and returns it with the columns of its result.
func (c *compiler) statement(spec Set, shadowed bool, list *denyList) (_ *derived, _ []row.Column, err error) {
	defer catch(&err)
	s := &statement{compiler: c, spec: spec, shadowed: shadowed, denyList: list, out: &derived{owner: c.q}}
	s.asRole = c.q.Definition.RowSecurity && len(c.expanding) == 0 // a set in a rule is not the query's SQL
	if s.text, err = lexStatement(spec.SQL, c.q.Table.Engine); err != nil {
		return nil, nil, err
	}
	if !s.text.Has(0, "select", "with", "values", "table", "(") {
		return nil, nil, errors.New("sql is a single SELECT")
	}
	if s.info, err = s.analyze(s.body()); err != nil {
		return nil, nil, err
	}
	if err := s.checkFunctions(); err != nil {
		return nil, nil, err
	}
	s.lacking = s.scannedAmong(s.withheldRelations())
	earlier := c.withheldReads()
	columns, err := s.applyEntities()
	if err != nil {
		return nil, nil, err
	}
	// The shadows have noted each withheld table, but only some of these reads may matter.
	c.forgetWithheldReads(earlier)
	for _, relation := range s.lacking {
		c.noteWithheldRead(relation)
	}
	s.bindParams()
	if s.asRole {
		s.reportToEngine()
		s.requireRole(columns)
	}
	c.q.audited = c.q.audited || len(spec.Watch) > 0
	return s.out, s.typed(columns), nil
}

func (s *statement) body() []any { return s.bodyOf(s.text) }

func (s *statement) bodyOf(text sqltext.Tokens) []any {
	return slices.Concat([]any{"SELECT * FROM ("}, s.fragmentsOf(text), []any{") AS _q"})
}

// fragmentsOf turns text into fragments. It rewrites IN $list for the database.
func (s *statement) fragmentsOf(text sqltext.Tokens) (sql []any) {
	for i, t := range text {
		if t.Kind != sqltext.Param {
			sql = append(sql, spaced(text, i))
			continue
		}
		switch p := s.paramOf(t); {
		case !text.At(i - 1).Is("in"):
			sql = append(sql, " ", p)
		case !s.q.dialect().ArrayParams:
			p.list, sql = true, append(sql, " (SELECT +value FROM json_each(", p, "))")
		case text.At(i - 2).Is("not"):
			p.list, sql = true, append(sql[:len(sql)-2], " <> ALL(", p, ")")
		default:
			p.list, sql = true, append(sql[:len(sql)-1], " = ANY(", p, ")")
		}
	}
	return sql
}

func (s *statement) paramOf(t sqltext.Token) *sqlParam {
	if i := slices.IndexFunc(s.params, func(p *sqlParam) bool { return p.param == t.Text }); i >= 0 {
		return s.params[i]
	}
	if (syntax.Operand{Kind: syntax.IsParam, Text: t.Text}).IsNow() {
		panic(&SyntaxError{"sql", t.Pos + 1, "for the time, use the database's own functions and declare every"})
	}
	spec := s.q.Definition.Input[t.Text]
	p := &sqlParam{arg: arg{param: t.Text}, pos: t.Pos, list: spec.List}
	if spec.Type != "" && s.q.dialect().TypedParams {
		p.cast = castName(row.Type{Kind: paramTypes[spec.Type]}) + strings.Repeat("[]", bit(spec.List))
	}
	s.params = append(s.params, p)
	return p
}

// analyze asks the database about fragments that are text or parameters.
func (s *statement) analyze(sql []any) (*sqlinfo.Select, error) {
	if s.catalog.Analyze == nil {
		return nil, errors.New("sql needs a PostgreSQL or SQLite database: use from, with include or values")
	}
	var text strings.Builder
	for _, part := range sql {
		switch p, isParam := part.(*sqlParam); {
		case !isParam:
			text.WriteString(part.(string))
		case p.cast == "":
			text.WriteString("(" + sqlinfo.Param(slices.Index(s.params, p)) + ")")
		default:
			text.WriteString("(" + sqlinfo.Param(slices.Index(s.params, p)) + "::" + p.cast + ")")
		}
	}
	info, err := s.catalog.Analyze(text.String())
	if err == nil {
		return info, nil
	}
	if !errors.Is(err, sqlinfo.ErrRejected) {
		panic(tableError{err})
	}
	var names []string
	for _, p := range s.params {
		names = append(names, p.param)
	}
	return info, sqlinfo.NameParams(err, names)
}

func (s *statement) checkFunctions() error {
	if s.info.Clock == "" && s.q.Definition.Every == 0 {
		s.noteClockLiteral()
	}
	switch info := s.info; {
	case s.asRole:
		return s.checkRoleFunctions()
	case info.Volatile != "":
		return fmt.Errorf("%s is volatile: a live result may depend only on tables and parameters%s", info.Volatile, s.roleHint())
	case info.Clock != "" && s.q.Definition.Every == 0 && s.inAccessRule():
		return fmt.Errorf("%s depends on the clock: compare a column with $now in the rule itself, or declare every on each query; a row guard needs $now", info.Clock)
	case info.Clock != "" && s.q.Definition.Every == 0:
		return fmt.Errorf("%s depends on the clock: declare every on the query, such as every: 1m", info.Clock)
	case info.Opaque != "" && (!s.spec.Unfiltered || len(s.spec.Watch) == 0):
		return fmt.Errorf("%s may read tables that no entity filters: list them in watch, and set unfiltered: true%s", info.Opaque, s.roleHint())
	}
	return nil
}

// bindParams gives the parameters their types. SQLite infers none, so there they have the type
// that a declaration or a condition gave them, or accept any scalar.
func (s *statement) bindParams() {
	for i, p := range s.params {
		p.typ = s.kind(row.Dynamic)
		if s.q.dialect().TypedParams {
			p.typ = s.info.Params[i]
			if p.cast, p.list = cmp.Or(p.cast, cellCast(p.typ)), p.typ.Elem != nil; p.list {
				p.typ = *p.typ.Elem
			}
		}
		for _, known := range s.q.params {
			if known.name == p.param && isDynamic(known.typ) {
				p.typ = known.typ
			}
		}
		if s.param(s.resolve(syntax.Operand{Kind: syntax.IsParam, Text: p.param, Pos: p.pos}), p.typ, p.list); p.list {
			s.dependOn(listArg(p.arg))
		} else {
			s.dependOn(p.arg)
		}
	}
}

// sqliteResults are the types of functions' results, which SQLite does not report.
var sqliteResults = map[string]string{
	"count": "INTEGER", "sum": "NUMERIC", "avg": "REAL", "total": "REAL", "round": "REAL",
	"json": "JSON", "json_array": "JSON", "json_object": "JSON", "json_group_array": "JSON", "json_group_object": "JSON",
}

// typed completes the types of the result's columns.
func (s *statement) typed(columns []row.Column) []row.Column {
	columns = slices.Clone(columns)
	for i, c := range columns {
		if !s.q.dialect().DynamicTypes {
			break
		}
		declared := ""
		if at := slices.IndexFunc(s.info.Columns, func(o row.Column) bool { return o.Name == c.Name }); at >= 0 {
			declared = s.info.Columns[at].Type.Name
		}
		columns[i].Type = row.SQLiteType(cmp.Or(declared, sqliteResults[producerOf(s.text, c.Name)], "ANY"), "", false)
	}
	return columns
}
