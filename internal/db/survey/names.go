package survey

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Names is what decides which object a name in the body of a PostgreSQL function means, and whether
// the role that runs the function may use it. The zero value is a database with the default search
// path, in which nothing is denied.
type Names struct {
	SearchPath  string   // of Tidewire's sessions; empty means PostgreSQL's default
	ClientRoles []string // the names of those that exist
	// Unusable has, for each schema, the client roles that lack USAGE on it.
	Unusable map[string]Roles
	// Owners has what each owner of a SECURITY DEFINER function may not use.
	Owners map[string]Denied
	// Shadows are relations that Tables leaves out, and that have the name of one in it.
	Shadows []row.Name
	// Builtins are the names of Functions that pg_catalog has too.
	Builtins []string
	// Operators are the operators, casts and aggregates that belong to no extension.
	Operators []Operator
}

// Denied lists the objects on which a role lacks USAGE, SELECT or EXECUTE. Tables and functions
// have the form schema.name.
type Denied struct{ Schemas, Tables, Functions []string }

// Operator is an operator with the function that implements it. Without a Name, it is a cast or a
// step of an aggregate.
type Operator struct{ Schema, Name, FunctionSchema, Function string }

// userSchema stands in a search path for the schema that has the name of the current role.
const userSchema = "$user"

// Path returns the schemas of the sessions' search path.
func (n Names) Path() []string { return splitPath(cmp.Or(n.SearchPath, `"$user", public`)) }

// Path returns the search path that a function sets, or else that of its caller.
func (f *Function) Path(caller []string) []string {
	for _, setting := range f.Settings {
		if path, ok := strings.CutPrefix(setting, "search_path="); ok {
			return splitPath(path)
		}
	}
	return caller
}

// splitPath never returns nil. A comma between quotes is part of a name.
func splitPath(path string) []string {
	schemas := []string{}
	quoted := false
	isSeparator := func(r rune) bool {
		quoted = quoted != (r == '"')
		return r == ',' && !quoted
	}
	start := 0
	for i, r := range path + "," {
		if !isSeparator(r) {
			continue
		}
		name := strings.TrimSpace(path[start:i])
		start = i + 1
		if tokens, _ := sqltext.Lex(name, sqltext.PostgreSQL); len(tokens) == 1 && tokens[0].Kind == sqltext.QuotedName {
			schemas = append(schemas, tokens[0].Text)
		} else {
			schemas = append(schemas, strings.ToLower(name))
		}
	}
	return schemas
}

// Expand replaces [userSchema] in a path by the owner of a SECURITY DEFINER function or, if definer
// is empty, by all client roles.
func (n Names) Expand(path []string, definer string) []string {
	i := slices.Index(path, userSchema)
	switch {
	case i < 0:
		return path
	case definer != "":
		return slices.Concat(path[:i], []string{definer}, path[i+1:])
	}
	return slices.Concat(path[:i], n.ClientRoles, path[i+1:])
}

// Role is a PostgreSQL role, compared with the client roles.
type Role struct {
	Name string
	// Bypasses means that no policy applies to it.
	Bypasses bool
	// Inherits are the client roles whose privileges and policies it has.
	Inherits Roles
	// Restricted are the client roles that are free of a restrictive policy which applies to it.
	Restricted Roles
	// Lacks has, if it bypasses the policies, the tables on which a client role has a privilege
	// that it has not.
	Lacks []Lack
}

// Lack is a table on which some client roles have more privileges than another role.
type Lack struct {
	row.Name
	Roles Roles
}
