package rlsplan

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// origin is where the value of an expression comes from, unless it is NULL: a setting of the actor,
// or a column of the row that the policies decide. The zero value is unknown.
type origin struct {
	family family

	setting   string
	path      []string
	converted bool // see [Tie.Converted]

	table  row.Name
	column string
	via    Via
}

// family is a group of types whose values are equal only if their texts are.
type family uint8

const (
	noFamily family = iota
	textFamily
	integerFamily
	uuidFamily
	jsonFamily // only on the way to a member
)

var families = map[string]family{
	"text": textFamily, "varchar": textFamily, "character varying": textFamily, "uuid": uuidFamily, "json": jsonFamily, "jsonb": jsonFamily,
	"smallint": integerFamily, "integer": integerFamily, "bigint": integerFamily,
	"int": integerFamily, "int2": integerFamily, "int4": integerFamily, "int8": integerFamily,
}

// valueKeywords are values of their own, even where a column or an argument has their name.
var valueKeywords = strings.Fields("user current_user current_role session_user system_user current_schema current_catalog")

// columnFamily returns noFamily unless a tie can compare the column.
func columnFamily(t *survey.Table, column string) family {
	declared, _, _ := strings.Cut(t.Columns[column].Type, "(")
	if t.Def == nil || families[declared] == jsonFamily || strings.HasSuffix(t.Columns[column].Type, "]") {
		return noFamily
	}
	return families[declared]
}

// as returns the origin of the value after a cast.
func (o origin) as(to family) origin {
	switch {
	case o.family == to:
		return o
	case o.setting == "", to == noFamily, o.family == jsonFamily:
		return origin{}
	case to == jsonFamily && (o.converted || len(o.path) > 0):
		return origin{}
	}
	o.family = to
	o.converted = o.converted || to == integerFamily || to == uuidFamily
	return o
}

// withKeyedColumns adds the other columns of a table to those that a read fixes, if a column of the
// decided row is its primary key.
func withKeyedColumns(t *survey.Table, equal map[string]origin) map[string]origin {
	if t.Def == nil || len(t.Def.Key) != 1 {
		return equal
	}
	key := equal[t.Def.Columns[t.Def.Key[0]].Name]
	if key.column == "" || key.via != (Via{}) {
		return equal
	}
	all := map[string]origin{}
	for name := range t.Columns {
		if f := columnFamily(t, name); f != noFamily {
			all[name] = origin{family: f, table: key.table, column: key.column, via: Via{t.Name, name}}
		}
	}
	maps.Copy(all, equal)
	return all
}

// equalColumns returns the columns of a source that its filters compare with a known value.
func (b *body) equalColumns(in *block, from *source, t *survey.Table) map[string]origin {
	equal := map[string]origin{}
	if from.opaque {
		return equal
	}
	for _, condition := range from.filters {
		for _, conjunct := range conjuncts(b.text, condition) {
			sides := split(b.text, conjunct, "=")
			if len(sides) != 2 {
				continue
			}
			for i, side := range sides {
				column, compared := b.columnAt(side, in, from, t)
				o := b.originOf(sides[1-i])
				hasBetter := equal[column].setting != "" || equal[column].family != noFamily && o.via != Via{}
				if o.family == compared && o.as(columnFamily(t, column)).family != noFamily && !hasBetter {
					equal[column] = o.as(columnFamily(t, column))
				}
			}
		}
	}
	return equal
}

// columnAt returns the column of a source that an expression is, and the family as which it is
// compared. The column is "" if the expression may be anything else.
func (b *body) columnAt(e span, in *block, from *source, t *survey.Table) (column string, compared family) {
	e = unwrap(b.text, e)
	asText := b.text.At(e.to-1).Is("::") && b.text.At(e.to).Is("text")
	if asText {
		e = unwrap(b.text, span{e.from, e.to - 2})
	}
	first := nameAt(b.text, e.from)
	switch {
	case b.variables[first], b.text.Has(e.from, valueKeywords...):
		return "", noFamily
	case e.from == e.to && !in.merges:
		column = first
	case e.to == e.from+2 && b.text.At(e.from+1).Is(".") && first == from.alias:
		column = nameAt(b.text, e.to)
	}
	compared = columnFamily(t, column)
	if asText && compared != noFamily {
		compared = textFamily
	}
	return column, compared
}

// originOf reads an operand, its casts, and then the members that -> and ->> take from it.
func (b *body) originOf(e span) origin {
	o, i := b.operand(e.from)
	for i <= e.to && b.text.At(i).Is("::") {
		var to family
		to, i = typeAt(b.text, i+1)
		o = o.as(to)
	}
	for i <= e.to && o.family == jsonFamily && b.text.At(i).IsAny("->", "->>") && b.text.At(i+1).Kind == sqltext.String {
		o.path = append(slices.Clip(o.path), b.text.At(i+1).Text)
		if b.text.At(i).Is("->>") {
			o.family = textFamily
		}
		i = afterString(b.text, i+1)
	}
	if i != e.to+1 {
		return origin{}
	}
	return o
}

// afterString returns the position behind a string and its cast to text.
func afterString(s sqltext.Tokens, i int) int {
	if s.At(i+1).Is("::") && s.At(i+2).Is("text") {
		return i + 3
	}
	return i + 1
}

// typeAt returns the family of the type at a position, and the position behind it.
func typeAt(s sqltext.Tokens, i int) (_ family, next int) {
	switch {
	case s.At(i).Is("character") && s.At(i+1).Is("varying"):
		return textFamily, i + 2
	case s.At(i).Kind != sqltext.Word:
		return noFamily, i + 1
	}
	return families[nameAt(s, i)], i + 1
}

// operand returns the origin of the operand at a position, and the position behind it.
func (b *body) operand(i int) (_ origin, next int) {
	if b.text.At(i).Is("(") {
		end := b.text.Closing(i)
		if b.text.At(i + 1).Is("select") {
			return b.selected(span{i + 2, end - 1}), end + 1
		}
		return b.originOf(span{i + 1, end - 1}), end + 1
	}
	if b.text.At(i).Kind == sqltext.Param {
		return b.values[b.text.At(i).Raw], i + 1
	}
	qualifier := ""
	if nameAt(b.text, i) != "" && b.text.At(i+1).Is(".") {
		qualifier = nameAt(b.text, i)
		i += 2
	}
	if nameAt(b.text, i) != "" && b.text.At(i+1).Is("(") {
		return b.result(qualifier, i), b.text.Closing(i+1) + 1
	}
	return b.named(qualifier, i), i + 1
}

// selected returns the origin of a select list that has one expression, and no FROM after it.
func (b *body) selected(e span) origin {
	if b.text.At(e.to - 1).Is("as") {
		e.to -= 2
	}
	return b.originOf(e)
}

// named returns the origin of the name at a position, unless a source around it may have the name.
func (b *body) named(qualifier string, at int) origin {
	name := nameAt(b.text, at)
	if b.text.Has(at, valueKeywords...) || qualifier != "" && (qualifier != b.qualifier || b.variables[qualifier]) {
		return origin{}
	}
	hasColumn := func(t *survey.Table) bool {
		_, found := t.Columns[name]
		return found
	}
	hides := func(from *source) bool {
		if qualifier != "" {
			return from.alias == qualifier
		}
		return from.opaque || slices.ContainsFunc(from.tables, hasColumn)
	}
	for _, block := range b.blocks {
		if block.from <= at && at <= block.to && slices.ContainsFunc(block.sources, hides) {
			return origin{}
		}
	}
	return b.values[name]
}

// maxResultDepth bounds the functions through which a value is returned.
const maxResultDepth = 4

// result returns the origin of the result of the call whose name is at a position.
func (b *body) result(schema string, at int) origin {
	name, arguments := nameAt(b.text, at), argumentsAt(b.text, at+1)
	isString := func(e span) bool {
		return b.text.At(e.from).Kind == sqltext.String && afterString(b.text, e.from) == e.to+1
	}
	found := b.tracer.candidates(schema, name, len(arguments))
	builtin := len(found) == 0 && (schema == "" || schema == "pg_catalog")
	switch {
	case builtin && name == "nullif" && len(arguments) == 2 && isString(arguments[1]):
		return b.originOf(arguments[0])
	case builtin && name == "current_setting" && len(arguments) > 0 && isString(arguments[0]):
		return b.tracer.setting(b.text.At(arguments[0].from).Text)
	case len(found) != 1, found[0].Set, schema == "" && slices.Contains(b.tracer.pl.db.Builtins, name):
		return origin{}
	}
	f := found[0]
	if o := b.tracer.claimOf(f); o.family != noFamily {
		return o.as(families[f.Returns])
	}
	if b.depth == maxResultDepth || f.Language != "sql" && f.Language != "plpgsql" {
		return origin{}
	}
	callee := &body{text: lexSQL(f.Body), frame: b.enter(f, b.bind(f, arguments)), tracer: b.tracer, depth: b.depth + 1}
	return callee.returned().as(families[f.Returns])
}

// returned returns the origin of the result of a function whose body is one expression.
func (b *body) returned() origin {
	e := span{0, len(b.text) - 1}
	for b.text.At(e.from).IsAny("begin", "atomic") {
		e.from++
	}
	for b.text.At(e.to).IsAny(";", "end") {
		e.to--
	}
	if !b.text.At(e.from).IsAny("select", "return") {
		return origin{}
	}
	return b.selected(span{e.from + 1, e.to})
}

// setting returns the origin of a setting, which is known if Tidewire sets it.
func (tr *tracer) setting(name string) origin {
	if source := tr.pl.set.Config.Source(name); source == nil || source == sqlrole.Unset {
		return origin{}
	}
	return origin{setting: strings.ToLower(name), family: textFamily}
}

// claimOf returns the origin of the result of auth.uid(), auth.email() and auth.jwt(), if they do
// what Supabase's do.
func (tr *tracer) claimOf(f *survey.Function) origin {
	claim, known := claimOfFunction[f.Name]
	// The others may call auth.jwt().
	unusual := slices.ContainsFunc(tr.pl.unusual, func(u *survey.Function) bool { return u == f || u.Name == "jwt" })
	hasClaims := tr.pl.set.Config.Source(sqlrole.ClaimsSetting) == sqlrole.AllClaims
	if !known || claim == "role" || f.Schema != "auth" || len(f.Args) > 0 || unusual || !hasClaims {
		return origin{}
	}
	o := tr.setting(sqlrole.ClaimsSetting)
	if claim != "" {
		o.path = []string{claim}
	}
	return o
}

// bind returns the origins of the arguments of a call, as [frame.values] has them.
func (b *body) bind(f *survey.Function, arguments []span) map[string]origin {
	// An output argument that comes before an input takes its place in Args.
	if slices.ContainsFunc(f.Args, func(name string) bool { return slices.Contains(f.Outputs, name) }) {
		return nil
	}
	given := map[int]origin{}
	for i, e := range arguments {
		switch {
		case b.text.At(e.from + 1).Is("=>"):
			given[slices.Index(f.Args, nameAt(b.text, e.from))] = b.originOf(span{e.from + 2, e.to})
		case b.text.At(e.from + 1).Is(":"):
			given[slices.Index(f.Args, nameAt(b.text, e.from))] = b.originOf(span{e.from + 3, e.to})
		case strings.HasPrefix(b.text.At(e.from+1).Raw, "=>"): // The lexer has joined it with an operator.
			return nil
		default:
			given[i] = b.originOf(e)
		}
	}
	defaults := &body{text: lexSQL(f.Defaults), tracer: b.tracer, depth: b.depth + 1}
	for n, e := range split(defaults.text, span{0, len(defaults.text) - 1}, ",") {
		i := len(f.Args) - f.Optional + n
		if _, found := given[i]; !found && b.depth < maxResultDepth {
			given[i] = defaults.originOf(e)
		}
	}
	values := map[string]origin{}
	for i, declared := range f.ArgTypes {
		o := given[i].as(families[declared])
		if o.family == noFamily {
			continue
		}
		values[positional(i)] = o
		if f.Args[i] != "" {
			values[f.Args[i]] = o
		}
	}
	return values
}

// positional returns the name that each argument has by its index.
func positional(i int) string { return "$" + strconv.Itoa(i+1) }
