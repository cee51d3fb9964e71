package rls

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// The names in a policy were resolved when it was created, and PostgreSQL prints them with their
// schemas. Those in the body of a function are resolved each time that it runs, by the search path
// and the privileges of that moment. The translation fails wherever the result is in doubt.

// resolvesNames reports whether PostgreSQL looks up the names of the text when it runs. It does not
// for a body in the standard's syntax, which is stored parsed.
func (p *parser) resolvesNames() bool {
	f := p.function
	return f != nil && (f.Language != "sql" || !strings.HasPrefix(f.Body, "RETURN ") && !strings.HasPrefix(f.Body, "BEGIN ATOMIC"))
}

// schemas returns the schemas other than pg_catalog in which a name is looked up, in order.
func (p *parser) schemas(explicit string) []string {
	switch {
	case explicit != "":
		return []string{explicit}
	case !p.resolvesNames():
		return nil
	}
	return p.db.Expand(p.searchPath, p.definer)
}

// useSchema fails unless each role that runs the text finds an object in a schema. explicit is the
// qualifier that the text has.
func (p *parser) useSchema(schema, explicit string) {
	if explicit == "" && slices.Equal(p.searchPath, p.db.Path()) {
		p.usesPath = true
	}
	switch {
	case !p.resolvesNames():
	case p.definer != "":
		if slices.Contains(p.db.Owners[p.definer].Schemas, schema) {
			fail("%s, the owner of a function, lacks USAGE on the schema %s", p.definer, schema)
		}
	case p.db.Unusable[schema]&p.roles&p.grantees != 0:
		fail("a client role lacks USAGE on the schema %s", schema)
	case explicit == "" && !slices.Contains(p.searchPath, schema):
		fail("only one client role has the schema %s on its search path", schema)
	}
}

// useFunction notes or checks the privileges that a call needs.
func (p *parser) useFunction(f *survey.Function, explicit string) {
	p.useSchema(f.Schema, explicit)
	p.needs(f.Execute)
	if slices.Contains(p.db.Owners[p.definer].Functions, f.Schema+"."+f.Name) {
		fail("%s, the owner of a function, may not call %s()", p.definer, f.Name)
	}
}

// useBuiltin checks the call of a function that the translator knows by its name.
func (p *parser) useBuiltin(schema, name string) {
	for i, f := range p.db.Functions {
		switch {
		case f.Name != name || !slices.Contains(p.schemas(schema), f.Schema):
		case schema == "":
			fail("%s() may be the function of the schema %s", name, f.Schema)
		case len(f.Args) == 0:
			p.useFunction(&p.db.Functions[i], schema)
		}
	}
}

// table resolves the name of a table.
func (p *parser) table(explicit, name string) *survey.Table {
	if explicit == "" && strings.HasPrefix(name, "pg_") {
		fail("%s may be a system catalog", name)
	}
	for _, schema := range p.schemas(explicit) {
		qualified := row.Name{Schema: schema, Table: name}
		if slices.Contains(p.db.Shadows, qualified) {
			break
		}
		t := p.db.Find(qualified)
		switch {
		case t == nil:
			continue
		case t.Def == nil:
			fail("%s: %s", t.Name, t.Problem)
		case slices.Contains(p.db.Owners[p.definer].Tables, schema+"."+name):
			fail("%s, the owner of a function, may not read all of %s", p.definer, t.Name)
		}
		p.useSchema(schema, explicit)
		return t
	}
	fail("%s is not a supported table", name)
	return nil
}

// enumName returns the qualified name of the enum that a type's name means, or else the name.
func (p *parser) enumName(explicit, name string) string {
	for _, schema := range p.schemas(explicit) {
		if slices.Contains(p.db.Enums, schema+"."+name) {
			p.useSchema(schema, explicit)
			return schema + "." + name
		}
	}
	if explicit == "" && p.resolvesNames() && p.isEnum(name) {
		fail("the type %s is not on the search path", name)
	}
	return strings.TrimPrefix(explicit+"."+name, ".")
}

// checkOperators fails if the body of a function may mean an operator of the application.
func (p *parser) checkOperators() {
	for _, o := range p.db.Operators {
		// IN, CASE, NULLIF and IS DISTINCT FROM use these two without naming them.
		implied := o.Name == "=" || o.Name == "<>"
		named := slices.ContainsFunc(p.list, func(token string) bool {
			return token == o.Name || comparisons[o.Name] != "" && comparisons[o.Name] == comparisons[strings.ToLower(token)]
		})
		if (implied || named) && slices.Contains(p.schemas(""), o.Schema) {
			fail("%s may be the operator of the schema %s", o.Name, o.Schema)
		}
	}
}
