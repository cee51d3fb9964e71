// Package survey describes a whole database, for the commands that generate configuration from it.
package survey

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Database is what the catalog says about an application's tables.
type Database struct {
	Engine    row.Engine
	Tables    []*Table // sorted by name
	Functions []Function
	Enums     []string // qualified type names
	Roles     Roles    // those that exist
	User      string   // the connected role
	AllRoles  []Role   // PostgreSQL: sorted by name
	Names

	// ReadGrants has every table and view of PostgreSQL that a query can read. Unlike Tables, it
	// includes those of extensions and Tidewire's own.
	ReadGrants []ReadGrants
}

// ReadGrants says which client roles may read a table or a view, by any kind of grant.
type ReadGrants struct {
	row.Name
	// Usage are the roles that may use its schema. The other fields do not depend on that.
	Usage Roles
	// All have SELECT on the relation itself, and Any on at least one column.
	All, Any Roles
	// Columns is nil unless some column has a grant of its own.
	Columns map[string]Roles
	// Invoker means that it is a view with security_invoker.
	Invoker bool
}

// Roles is a set of the PostgreSQL roles that stand for clients.
type Roles uint8

// The client roles.
const (
	SignedIn Roles = 1 << iota
	Anonymous
	Everyone = SignedIn | Anonymous
)

// Table is a table or a view.
type Table struct {
	row.Name
	Def         *row.Table // nil if there is a Problem
	Problem     string     // why live queries cannot use it
	Prefix      string     // Laravel: what the application puts before the name of each table
	Comment     string
	Columns     map[string]Column
	ForeignKeys []ForeignKey
	Unique      [][]string // PostgreSQL: the columns of each unique index that has only columns, and all rows
	Indexes     [][]string // the columns of each ordered index of all rows; an expression is ""
	View        string     // the SELECT of a view
	Triggers    []string   // the functions of its triggers, with their schemas
	Firings     []Firing   // PostgreSQL: when those triggers fire; disabled ones are left out

	// PostgreSQL: the columns of a view, and whether it has security_invoker.
	ViewColumns []row.Column
	Invoker     bool

	// Privileges of the connected role.
	MayInsert, MayUpdate, MayDelete bool
	MayLock                         bool // PostgreSQL: it may lock rows, which takes UPDATE on any column
	MayPublish                      bool // PostgreSQL: it may add the table to the publication

	// Publish is the statement that publishes the table, if another role has to run it.
	Publish string
	// MissingAccess has the statements that let the role read and follow the table.
	MissingAccess []string
	// MissingIdentity is the statement that lets the feed follow a table without a primary key.
	MissingIdentity string
	IsPartitioned   bool

	RowSecurity bool
	Policies    []Policy
	Bypass      []string // roles to which the policies do not apply
	Exempt      Roles    // the client roles among them
	Delete      Roles
	Grants      string // of all roles to which the policies apply, for detecting changes
}

// Command is a kind of statement that changes rows.
type Command string

// The commands.
const (
	Insert Command = "INSERT"
	Update Command = "UPDATE"
	Delete Command = "DELETE"
)

// Firing says which statements fire a trigger.
type Firing struct {
	Function string // with its schema
	Commands []Command
	Columns  []string // of UPDATE OF; empty means every update
}

// Column has what [row.Column] lacks.
type Column struct {
	Type                   string // as declared
	Select, Insert, Update Roles
	Sample                 row.Value // SQLite: a stored value of a column that may hold times
}

// ForeignKey refers from Columns to the Targets of another table.
type ForeignKey struct {
	row.Name
	Columns, Targets []string
}

// Policy is a row-level security policy.
type Policy struct {
	Name         string
	Command      string // ALL, SELECT, INSERT, UPDATE or DELETE
	Permissive   bool
	To           string
	Roles        Roles
	Using, Check string
}

// String returns the policy much as it was created.
func (p Policy) String() string {
	text := "POLICY " + Quote(p.Name)
	if !p.Permissive {
		text += " AS RESTRICTIVE"
	}
	text += " FOR " + p.Command + " TO " + p.To
	if p.Using != "" {
		text += " USING (" + p.Using + ")"
	}
	if p.Check != "" {
		text += " WITH CHECK (" + p.Check + ")"
	}
	return text
}

// Function is a function that a policy may call.
type Function struct {
	Schema, Name, Language, Body, Returns string

	Args        []string // unnamed ones are empty
	Outputs     []string // the names of its OUT and TABLE arguments, likewise
	Set, Strict bool
	Modes       bool   // it has OUT or VARIADIC arguments
	Definer     string // the owner, if it is SECURITY DEFINER
	Immutable   bool
	Defaults    string // the expressions of its default arguments
	Optional    int    // the number of default arguments
	ArgTypes    []string
	Settings    []string
	Execute     Roles
}

// Find returns a table, or nil.
func (d *Database) Find(name row.Name) *Table {
	if i := slices.IndexFunc(d.Tables, func(t *Table) bool { return t.Name == name }); i >= 0 {
		return d.Tables[i]
	}
	return nil
}

// ReadGrantsOf returns the grants of a table or a view. An unknown one has none.
func (d *Database) ReadGrantsOf(name row.Name) (_ ReadGrants, found bool) {
	if i := slices.IndexFunc(d.ReadGrants, func(g ReadGrants) bool { return g.Name == name }); i >= 0 {
		return d.ReadGrants[i], true
	}
	return ReadGrants{}, false
}

// Describe returns a table for the query compiler.
func (d *Database) Describe(name row.Name) (*row.Table, error) {
	if t := d.Find(name); t != nil && t.Def != nil {
		return t.Def, nil
	}
	return nil, fmt.Errorf("table %s is missing or unsupported", name)
}

var (
	plainName = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)
	keywords  = strings.Fields(`all and any array as asc between case cast collate cross default desc distinct escape except exists false from
		full group having ilike in inner intersect interval is join lateral left like limit natural not null nulls offset on or order outer
		right select table to true union user using visible where with`)
)

// Quote returns a name as an SQL identifier, with quotes where they are needed.
func Quote(name string) string {
	if plainName.MatchString(name) && !slices.Contains(keywords, name) {
		return name
	}
	return sqltext.Quote(name)
}

// SQL returns the table's name with its schema, because a URL can change the default one.
func (t *Table) SQL() string {
	return Quote(t.Schema) + "." + Quote(t.Table)
}
