package rlsplan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// reach is everything that some SQL may read, found by following names through policies, views and
// the bodies of functions. pg_depend would miss the tables behind most functions. Where a name is
// ambiguous, every candidate counts.
type reach struct {
	db      *survey.Database
	visited map[visit]bool
	// withoutPolicies leaves out what policies read, and writes adds the tables that are written.
	withoutPolicies, writes bool
	// anyPath means that the search path is unknown, so that a call may mean a function of any
	// schema. Until then, skipped has the calls that the path rules out.
	anyPath bool
	skipped []skippedCall

	tables   []*survey.Table
	whole    map[*survey.Table]bool // tables of which any column may be read
	words    map[string]bool        // every name, and so every column that is read
	policed  []*survey.Table        // tables whose policies apply on the way
	settings []settingRead
	texts    []reached

	// Each of these names the first such construct, or is empty.
	clock, dynamic, user string
	// immutable means that a function may be evaluated when a statement is planned.
	immutable bool
}

// reached is a text that has been followed.
type reached struct {
	text     sqltext.Tokens
	function *survey.Function // of which it is the body, or nil
	path     []string         // the schemas in which its names are looked up
}

// settingRead is a call of current_setting.
type settingRead struct {
	name   string // empty if it is computed
	schema string // of the function that has the call
	// bare means that it is not the argument of nullif, which would make an empty value NULL.
	bare bool
}

// scope is where a text runs.
type scope struct {
	function *survey.Function // nil outside one
	definer  string           // the owner of the innermost SECURITY DEFINER function
	path     []string         // the search path, if a function has set one
}

// schemas returns the schemas in which the body of a function finds names.
func (r *reach) schemas(in scope) []string {
	if in.path == nil {
		return r.db.Expand(r.db.Path(), in.definer)
	}
	return r.db.Expand(in.path, in.definer)
}

type visit struct {
	object  any
	definer string
	path    string
}

func newReach(db *survey.Database) *reach {
	return &reach{db: db, visited: map[visit]bool{}, whole: map[*survey.Table]bool{}, words: map[string]bool{}}
}

func (r *reach) first(object any, in scope) bool {
	v := visit{object, in.definer, strings.Join(r.schemas(in), ",")}
	visited := r.visited[v]
	r.visited[v] = true
	return !visited
}

// readPolicies follows the policies that decide which rows of a table are read.
func (r *reach) readPolicies(t *survey.Table, in scope) {
	if r.withoutPolicies || !t.RowSecurity || slices.Contains(t.Bypass, in.definer) || !r.first(&t.Policies, in) {
		return
	}
	if !slices.Contains(r.policed, t) {
		r.policed = append(r.policed, t)
	}
	for _, p := range t.Policies {
		if decidesReads(p) && (p.Roles != 0 || in.definer != "") {
			r.follow(p.Using, scope{definer: in.definer, path: in.path})
			r.whole[t] = r.whole[t] || passesRow(p.Using)
		}
	}
}

// allPolicies follows the policies of a table for all commands.
func (r *reach) allPolicies(t *survey.Table) {
	for _, p := range t.Policies {
		if p.Roles != 0 {
			r.follow(p.Using, scope{})
			r.follow(p.Check, scope{})
		}
	}
}

// passesRow reports whether a policy uses a whole row, which PostgreSQL writes as table.*.
func passesRow(policy string) bool { return lexSQL(policy).Mentions("*") }

func decidesReads(p survey.Policy) bool {
	return p.Using != "" && (p.Command == "SELECT" || p.Command == "ALL")
}

// table follows a table or a view that is read.
func (r *reach) table(t *survey.Table, in scope) {
	if !r.first(t, in) {
		return
	}
	if t.View != "" {
		r.follow(t.View, scope{definer: in.definer, path: in.path})
		return
	}
	if !slices.Contains(r.tables, t) {
		r.tables = append(r.tables, t)
	}
	r.readPolicies(t, in)
}

// call follows the functions that have a name.
func (r *reach) call(schema, name string, in scope) {
	for i := range r.db.Functions {
		f := &r.db.Functions[i]
		if f.Name != name || schema != "" && f.Schema != schema {
			continue
		}
		if schema == "" && !r.maySearch(f.Schema, in) {
			r.skipped = append(r.skipped, skippedCall{f, in})
			continue
		}
		if !r.first(f, in) {
			continue
		}
		inner := scope{function: f, definer: cmp.Or(f.Definer, in.definer), path: f.Path(in.path)}
		switch f.Language {
		case "c", "internal": // the functions of extensions compute; the check of locks finds others
		case "sql", "plpgsql":
			r.immutable = r.immutable || f.Immutable
			r.follow(f.Body, inner)
			r.follow(f.Defaults, inner)
		default:
			r.dynamic = cmp.Or(r.dynamic, f.Name+"() is written in "+f.Language)
		}
	}
}

var (
	clockKeywords  = strings.Fields("current_timestamp current_date current_time localtime localtimestamp")
	clockFunctions = strings.Fields("now clock_timestamp statement_timestamp transaction_timestamp timeofday age random")
	clockStrings   = strings.Fields("now today tomorrow yesterday")
	userKeywords   = strings.Fields("current_user current_role session_user pg_has_role has_table_privilege has_column_privilege")
	queryFunctions = strings.Fields("query_to_xml table_to_xml dblink")
	beforeTable    = strings.Fields("from join only table , (")
	beforeWritten  = strings.Fields("into update using truncate")
)

// nameAt returns the identifier at a position, or "".
func nameAt(s sqltext.Tokens, i int) string {
	switch t := s.At(i); t.Kind {
	case sqltext.Word:
		return strings.ToLower(t.Text)
	case sqltext.QuotedName:
		return t.Text
	}
	return ""
}

// follow notes what a text reads.
func (r *reach) follow(sql string, in scope) {
	where := ""
	if in.function != nil {
		where = " in " + in.function.Name + "()"
	}
	tokens, err := sqltext.Lex(sql, sqltext.PostgreSQL)
	if err != nil {
		r.dynamic = cmp.Or(r.dynamic, "unreadable SQL"+where)
	}
	s := tokens.WithoutComments()
	r.texts = append(r.texts, reached{text: s, function: in.function, path: r.schemas(in)})
	if changesPath.MatchString(sql) {
		r.distrustPath()
	}
	for i, t := range s {
		if t.Kind == sqltext.String && slices.Contains(clockStrings, strings.ToLower(t.Text)) && in.function != nil {
			r.clock = cmp.Or(r.clock, t.Raw+where)
		}
		name := nameAt(s, i)
		if name == "" {
			continue
		}
		r.words[name] = true
		schema, start := "", i
		if s.At(i - 1).Is(".") {
			schema, start = nameAt(s, i-2), i-2
		}
		called := s.At(i + 1).Is("(")
		switch {
		case called && slices.Contains(clockFunctions, name):
			r.clock = cmp.Or(r.clock, name+"()"+where)
		case t.Kind == sqltext.Word && slices.Contains(clockKeywords, name):
			r.clock = cmp.Or(r.clock, name+where)
		case t.Is("execute"), called && slices.Contains(queryFunctions, name):
			r.dynamic = cmp.Or(r.dynamic, "dynamic SQL"+where)
		case t.Kind == sqltext.Word && slices.Contains(userKeywords, name):
			r.user = cmp.Or(r.user, name+where)
		case called && name == "current_setting":
			r.noteSetting(s, i+2, in)
		}
		written := r.writes && s.At(start-1).IsAny(beforeWritten...)
		if called && !written { // a written table may be followed by its columns
			r.call(schema, name, in)
		} else if !s.At(i+1).Is(".") && (written || s.At(start-1).IsAny(beforeTable...)) {
			for _, table := range r.find(schema, name, in) {
				r.whole[table] = r.whole[table] || readsWholeRow(s, i, table)
				r.table(table, in)
			}
		}
	}
}

func (r *reach) noteSetting(s sqltext.Tokens, argument int, in scope) {
	read := settingRead{bare: !s.At(argument - 4).Is("nullif")}
	if in.function != nil {
		read.schema = in.function.Schema
	}
	read.name = settingName(s, argument)
	r.settings = append(r.settings, read)
}

// find returns the tables that a name may mean. Policies and views always name the schema.
func (r *reach) find(schema, name string, in scope) (found []*survey.Table) {
	schemas := []string{schema}
	if schema == "" {
		if in.function == nil {
			return nil
		}
		schemas = r.schemas(in)
	}
	for _, t := range r.db.Tables {
		if t.Table == name && slices.Contains(schemas, t.Schema) {
			found = append(found, t)
		}
	}
	return found
}

// readsWholeRow reports whether a text may read columns of the table at a position without naming
// them: by *, by a natural join, under other names, or by passing the row to a function.
func readsWholeRow(s sqltext.Tokens, at int, t *survey.Table) bool {
	declared := at + 1
	if s.At(declared).Is("as") {
		declared++
	}
	alias := nameAt(s, declared)
	if alias == "" || s.At(declared).Kind == sqltext.Word && slices.Contains(afterTable, alias) {
		alias, declared = t.Table, at
	}
	if s.At(declared + 1).Is("(") {
		return true
	}
	for i, token := range s {
		switch {
		case token.Is("natural"), token.Is("table"), token.Is("*") && !s.At(i-2).Is("count"):
			return true
		case nameAt(s, i) != alias || i == declared || i == at:
		case s.At(i + 1).Is("."):
			if _, isColumn := t.Columns[nameAt(s, i+2)]; !isColumn {
				return true
			}
		case !declares(s, i):
			return true
		}
	}
	return false
}

// declares reports whether the name at a position is a table after FROM or JOIN, or its alias.
func declares(s sqltext.Tokens, i int) bool {
	for range 5 { // schema . table AS alias
		i--
		if t := s.At(i); t.Is("from") || t.Is("join") {
			return !s.At(i - 1).Is("distinct")
		}
		if nameAt(s, i) == "" && !s.At(i).Is(".") || s.At(i).IsAny(afterTable...) {
			break
		}
	}
	return false
}

var afterTable = strings.Fields("where join inner left right full cross natural on using union intersect except group having order " +
	"limit offset fetch for window into loop")

// dependencies returns the tables that are read, with their columns.
func (r *reach) dependencies() (all []Dependency) {
	for _, t := range r.tables {
		all = append(all, r.dependencyOn(t))
	}
	return all
}

func (r *reach) dependencyOn(t *survey.Table) Dependency {
	d := Dependency{Table: t.Name}
	if !r.whole[t] && r.dynamic == "" && t.Def != nil {
		d.Columns = []string{}
		for _, c := range t.Def.Columns {
			if r.words[c.Name] {
				d.Columns = append(d.Columns, c.Name)
			}
		}
	}
	return d
}
