package scaffold

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Names that the generated configuration refers to.
const (
	SchemaFile     = "tidewire.schema.json"
	SecretVariable = "TIDEWIRE_JWT_SECRET"
	// The Laravel package reads these two as well.
	KeyVariable       = "TIDEWIRE_KEY"
	AppSecretVariable = "TIDEWIRE_SECRET"
)

const header = `# yaml-language-server: $schema=` + SchemaFile + `

env_file: %s # keep out of version control; the environment takes precedence
auth:
  # Your backend signs tokens with this secret. To try one: tidewire token --subject USER_ID
  # For an identity provider, write {issuer: "https://…", audience: …} instead.
  jwt: {secret_env: ` + SecretVariable + `}
# allowed_origins: ["https://app.example.com"] # tidewire dev allows localhost
http_fallback: true # clients without WebSocket connect by POST /v1/connections
`

const laravelHeader = `# yaml-language-server: $schema=` + SchemaFile + `

env_file: %s # keep out of version control; the environment takes precedence
# The package tidewire/laravel answers at this address, with the session and routes/channels.php.
app: {url: "${APP_URL}/tidewire", secret_env: ` + AppSecretVariable + `, ask: connect}
backend_keys: [{name: laravel, key_env: ` + KeyVariable + `}]
allowed_origins: ${APP_URL}
auth: {anonymous: true} # guests get public channels and live pages
http_fallback: true # clients without WebSocket connect by POST /v1/connections

# The first pattern that matches applies, so add channels with a row guard above this one.
channels:
  - {pattern: "**", guard: app, presence: true}
`

// LiveYAML returns the configuration of a server that has only live endpoints.
func LiveYAML(database string, envFiles []string) (text []byte) {
	if envFiles != nil {
		const envLine = "env_file: %s # keep out of version control; the environment takes precedence\n"
		text = fmt.Appendf(text, envLine, sequence(envFiles))
	}
	return fmt.Appendf(text, "database: %s\nbackend_keys: [{name: app, key_env: %s}]\n", database, KeyVariable)
}

const withoutDatabase = `
channels:
  - pattern: room.{id}
    guard: "false" # who may use it? For example: authenticated, or params.id == actor.id
    write: false # true lets those users publish
    presence: true
    history: {size: 100}

# For live queries and mutations over your tables: tidewire init --database URL --print`

const opening = `
# Everything is closed. To open a table:
#  1. Change this guard, which all queries and mutations share, from "false" to authenticated.
#  2. Give its entity SQL conditions: visible to read rows, write to change them. Review the
#     examples first. write: "TRUE" lets users change every row that they can see.
x-guard: &guard "false"`

const openingImported = `
# This guard, which all queries and mutations share, keeps everything closed. Changing it from
# "false" to authenticated opens every entity with imported rules at once, so review them first.
# An entity with visible: "FALSE" stays closed until you give it conditions.
x-guard: &guard "false"`

const openingSecured = `
# This guard, which all queries and mutations share, keeps everything closed. Changing it from
# "false" to authenticated lets users do what the policies and grants allow them, in every entity
# with row_security. An entity with visible: "FALSE" stays closed until you give it conditions.
x-guard: &guard "false"`

type writer struct {
	bytes.Buffer
	section string
}

func (w *writer) line(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }

// item begins an element of a top-level list.
func (w *writer) item(section, format string, args ...any) {
	if w.section != section {
		w.section = section
		w.line("\n%s:", section)
	} else if section == "entities" {
		w.line("")
	}
	w.line("  - "+format, args...)
}

// YAML returns the configuration file. database is the value of that key, in YAML.
func (p *Plan) YAML(database string, envFiles []string) []byte {
	w := &writer{}
	if p.ForLaravel {
		fmt.Fprintf(w, laravelHeader, sequence(envFiles))
	} else {
		fmt.Fprintf(w, header, sequence(envFiles))
	}
	if p.db == nil && p.ForLaravel {
		return w.Bytes()
	}
	if p.db == nil {
		w.line(withoutDatabase)
		return w.Bytes()
	}
	w.line("\ndatabase: %s", database)
	p.writePostgres(w)
	p.writeMySQL(w)
	switch {
	case !p.followsPolicies():
		w.line(opening)
	case p.copies:
		w.line(openingImported)
	default:
		w.line(openingSecured)
	}
	for _, r := range p.rules {
		w.item("rules", "name: %s\n    args: %s\n    where: %s", scalar(r.Name), sequence(r.Args), wrapped(r.Where))
	}
	for _, e := range p.withTrashes() {
		p.writeEntity(w, e)
	}
	for _, e := range p.withTrashes() {
		for _, q := range e.Queries {
			w.query(e, q)
		}
	}
	p.writeViews(w)
	for _, e := range p.withTrashes() {
		for _, m := range e.mutations {
			values := "true"
			if m.values != nil {
				values = m.values.String()
			}
			if m.mayHide != "" {
				values += ", may_hide: " + sequence([]string{m.mayHide})
			}
			w.item("mutations", "{name: %s, entity: %s, guard: *guard, %s: %s}", m.name, scalar(e.Name), m.operation, values)
		}
	}
	if !p.ForLaravel {
		p.suggestRowGuards(w)
	}
	for i, s := range p.Skipped {
		if i == 0 {
			w.line("\n# Skipped:")
		}
		w.line("#   %s: %s", Printable(s.Table), Printable(s.Reason))
	}
	return w.Bytes()
}

func (p *Plan) writeEntity(w *writer, e *Entity) {
	w.item("entities", "name: %s\n    from: %s", scalar(e.Name), Literal(e.From))
	if e.Table.Comment != "" {
		w.line("    # %.200s", Printable(e.Table.Comment))
	}
	if e.hasPolicies() {
		p.writePolicies(w, e)
	} else {
		w.line(`    visible: "FALSE" # %s`, example(e.suggested.visible, e.suggested.question))
		if e.mutations == nil {
			w.line(`    write: "FALSE"`)
		} else {
			w.line(`    write: "FALSE" # %s`, example(e.suggested.write, "who may change these rows?"))
		}
	}
	// With row_security, the server leaves out the columns that are not granted.
	unreadable := slices.ContainsFunc(e.Table.Def.Columns, func(c row.Column) bool { return c.Unreadable })
	ungranted := e.hasPolicies() && len(e.policies.Select.Columns) < len(e.Table.Columns)
	if unreadable || ungranted && p.copies {
		w.line("    columns: %s # granted, and not secret-looking", sequence(e.shown))
	} else if e.Hide != nil {
		w.line("    hide: %s # %s", sequence(e.Hide), e.whyHidden())
	}
	if e.writable != nil {
		w.line("    writable: %s", sequence(e.writable))
	}
	for _, note := range e.Notes {
		w.line("    # %s", Printable(note))
	}
}

func (e *Entity) whyHidden() string {
	var reasons []string
	for _, c := range e.Table.Def.Columns {
		if isVector(e.Table, c) {
			reasons = append(reasons, "vectors are large, and of no use to a page")
		} else if slices.Contains(e.Hide, c.Name) {
			reasons = append(reasons, "looks secret")
		}
	}
	slices.Sort(reasons)
	return strings.Join(slices.Compact(reasons), "; ")
}

// example returns the comment that offers a rule, or the question if there is none.
func example(rule, question string) string {
	if rule == "" {
		return question
	}
	return "for example: " + Printable(condition(rule))
}

func (w *writer) query(e *Entity, q query.Definition) {
	var m mapping
	m.set("name", q.Name)
	m.set("entity", e.Name)
	m = append(m, "guard: *guard")
	m.set("where", q.Where)
	m.set("order", q.Order)
	if q.Limit > 0 {
		m = append(m, fmt.Sprint("limit: ", q.Limit))
	} else {
		m = append(m, fmt.Sprintf("page: {size: %d}", q.Page.Size))
	}
	if len(q.Filter) > 0 {
		m = append(m, wrappedSequence("filter", q.Filter))
	}
	if len(q.Sort) > 0 {
		m = append(m, wrappedSequence("sort", q.Sort))
	}
	if len(q.Include) > 0 {
		m = append(m, "include:")
	}
	w.item("queries", "%s", strings.Join(m, "\n    "))
	for _, name := range slices.Sorted(maps.Keys(q.Include)) {
		w.line("      %s: %s", scalar(name), includeYAML(q.Include[name]))
	}
}

func includeYAML(include query.Include) (m mapping) {
	m.set("one", include.One)
	m.set("many", include.Many)
	m.set("by", include.By)
	m.set("through", include.Through)
	var on mapping
	for _, column := range slices.Sorted(maps.Keys(include.On)) {
		on.set(column, include.On[column])
	}
	if on != nil {
		m = append(m, "by: "+on.String())
	}
	if include.Limit > 0 {
		m = append(m, fmt.Sprint("limit: ", include.Limit))
	}
	return m
}
