// Package rls translates PostgreSQL's row-level security policies into the rules of entities.
//
// # Failing closed
//
// A translation never allows more than the original. The translator accepts only constructs that it
// knows. Anything else is the Problem of one operation on one table, and of the operations whose
// policies read that table.
package rls

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
)

// Closed is the condition that allows nothing.
const Closed = "FALSE"

// Options configures [Import].
type Options struct {
	// Settings maps the names in current_setting() to the path of a claim, to "$claims", to
	// "$unset", to an SQL string, or to a map of these for a setting that is a JSON object.
	Settings map[string]any
	// Clock allows $now in conditions. The caller must then reread results at an interval.
	Clock bool
	// Failing has the error of each table whose read policies are known to raise one.
	Failing map[row.Name]string
	// Token allows parameters that end in [claims.AsText], which read the actor's token as
	// PostgreSQL does. It is for conditions that stay inside the server, and that stand for
	// PostgreSQL's evaluation with no other settings than Settings.
	Token bool
	// Role is the value of auth.role() for all actors. Empty means authenticated or anon.
	Role string
	// DecidesRole reports whether auth.role() equals a name only if the actor has that database
	// role. Nil means that it does for all names.
	DecidesRole func(name string) bool
}

// Access is what clients may do with a table in one operation.
type Access struct {
	Condition string
	// Check is the condition for the row after an update. It is empty if that is Condition.
	Check string
	// Roles are those that have the privilege and a permissive policy, translated or not.
	Roles   survey.Roles
	Columns []string // that all of these roles were granted
	// Problem says why the conditions allow less than PostgreSQL: they lack a permissive policy, or
	// are closed.
	Problem string
	// Casts are those that the conditions leave out.
	Casts []Cast
	// Warnings name the columns that the policies compare with themselves, also those of the tables
	// that they read.
	Warnings []string

	root      string       // the table and the problem from which Problem stems
	denied    survey.Roles // for which PostgreSQL reports a missing privilege
	grantees  survey.Roles // that have the privilege on the table itself
	precision precision
	usesPath  bool // a function finds a name by the search path of the session
}

// Table is the translation of one table's policies.
type Table struct {
	Select, Insert, Update, Delete Access

	translating bool
}

type importer struct {
	Options
	db       *survey.Database
	entities map[row.Name]string
	catalog  query.Catalog
	tables   map[row.Name]*Table
	used     map[string]query.Rule
}

// Import translates the policies of those tables that have an entity, and returns the rules that
// they call.
func Import(db *survey.Database, entities map[row.Name]string, o Options) (map[row.Name]*Table, []query.Rule) {
	im := newImporter(db, entities, o)
	for _, t := range db.Tables {
		if t.RowSecurity && entities[t.Name] != "" {
			out := im.visible(t)
			out.Insert, out.Update, out.Delete = im.access(t, "INSERT"), im.access(t, "UPDATE"), im.access(t, "DELETE")
		}
	}
	return im.tables, im.usedRules()
}

// ImportCommand is [Import] for the policies of one command on one table, which has an entity.
func ImportCommand(db *survey.Database, entities map[row.Name]string, t *survey.Table, command survey.Command, o Options) (Access, []query.Rule) {
	im := newImporter(db, entities, o)
	im.visible(t)
	access := im.access(t, string(command))
	return access, im.usedRules()
}

func newImporter(db *survey.Database, entities map[row.Name]string, o Options) *importer {
	im := &importer{Options: o, db: db, entities: entities, tables: map[row.Name]*Table{}, used: map[string]query.Rule{}}
	im.catalog = query.Catalog{Table: db.Describe, Entities: map[string]query.Visibility{}, Rules: map[string]query.Rule{}}
	return im
}

func (im *importer) usedRules() []query.Rule {
	return slices.SortedFunc(maps.Values(im.used), func(a, b query.Rule) int { return cmp.Compare(a.Name, b.Name) })
}

// visible translates a table's SELECT policies, once.
func (im *importer) visible(t *survey.Table) *Table {
	if out := im.tables[t.Name]; out != nil {
		return out
	}
	out := &Table{translating: true}
	im.tables[t.Name] = out
	out.Select = im.access(t, "SELECT")
	out.translating = false
	im.catalog.Entities[im.entities[t.Name]] = query.Visibility{From: t.String(), Visible: out.Select.Condition}
	return out
}

// access translates and compiles the conditions of one command.
func (im *importer) access(t *survey.Table, command string) Access {
	a := Access{grantees: granted(t, command)}
	a.denied = survey.Everyone &^ a.grantees
	for _, policy := range t.Policies {
		if policy.Permissive && (policy.Command == "ALL" || policy.Command == command) {
			a.Roles |= policy.Roles &^ a.denied
		}
	}
	if problem := attempt(func() { im.conditions(t, command, &a) }); problem != nil {
		a.Condition, a.Check = Closed, ""
		a.note(t, "", problem)
	}
	var always []string
	for _, k := range t.Def.Key {
		if command == "SELECT" { // an entity always shows its key
			always = append(always, t.Def.Columns[k].Name)
		}
	}
	roles := cmp.Or(a.Roles, granted(t, command), survey.Everyone)
	for _, c := range t.Def.Columns {
		if columnGrant(t, c.Name, command)&roles == roles || slices.Contains(always, c.Name) {
			a.Columns = append(a.Columns, c.Name)
		}
	}
	return a
}

// note records the first problem of an operation.
func (a *Access) note(t *survey.Table, prefix string, problem *unsupported) {
	if a.Problem == "" {
		a.Problem = prefix + problem.text
		a.root = cmp.Or(problem.root, t.String()+": "+a.Problem)
	}
}

func (im *importer) conditions(t *survey.Table, command string, a *Access) {
	if im.db.Roles&survey.SignedIn == 0 || t.Exempt != 0 {
		fail("the role of signed-in users does not exist or bypasses the policies; name it with --role")
	}
	if failure := im.Failing[t.Name]; failure != "" {
		fail("%s", failure)
	}
	// FALSE in place of a policy narrows access, whether the policy is permissive or restrictive.
	translate := func(policy survey.Policy, text string) value {
		v := truth(false)
		if problem := attempt(func() { v = im.translate(t, policy, text, a) }); problem != nil {
			a.note(t, fmt.Sprintf("policy %q: ", policy.Name), problem)
		}
		return v
	}
	granted := granted(t, command)
	if granted == 0 {
		a.Condition = Closed
		return
	}
	condition, roles := combine(t, command, command == "INSERT", granted, translate)
	check := condition
	if command == "UPDATE" {
		check, _ = combine(t, command, true, granted, translate)
	}
	a.Roles &^= a.denied
	if roles&a.denied != 0 {
		condition, check = both(roleTest(a.Roles), condition), both(roleTest(a.Roles), check)
	}
	a.Condition, a.precision = condition.sql, condition.precision
	im.compile(t, a.Condition, im.tables[t.Name].Select.Condition) // as the server compiles a write rule
	if check.sql != condition.sql {
		a.Check = check.sql
		im.compile(t, a.Check, im.tables[t.Name].Select.Condition)
	}
}

func (im *importer) compile(t *survey.Table, condition, visible string) {
	def := query.Definition{Name: im.entities[t.Name], Visible: condition, EntityVisible: visible, Every: time.Minute}
	_, err := query.CompileWith(def, t.Def, im.catalog)
	if at, ok := errors.AsType[*query.SyntaxError](err); ok { // Its position is in a text that nobody sees.
		fail("its translation is rejected: %s", at.Text)
	} else if err != nil {
		fail("its translation is rejected: %v", err)
	}
}

// combine joins permissive policies by OR and restrictive ones by AND. It leaves out those that are
// for none of some roles, and returns the roles that have a permissive one among the rest.
func combine(t *survey.Table, command string, check bool, among survey.Roles, translate func(survey.Policy, string) value) (value, survey.Roles) {
	required, roles := truth(true), survey.Roles(0)
	allowed := [...]value{truth(false), truth(false), truth(false), truth(false)} // by set of roles
	for _, policy := range t.Policies {
		text := policy.Using
		if check {
			text = cmp.Or(policy.Check, text)
		}
		if text == "" || policy.Roles&among == 0 || policy.Command != "ALL" && policy.Command != command {
			continue
		}
		if v := translate(policy, text); policy.Permissive {
			allowed[policy.Roles] = or(allowed[policy.Roles], v)
			roles |= policy.Roles
		} else {
			required = and(required, or(roleTest(survey.Everyone&^policy.Roles), v))
		}
	}
	some := truth(false)
	if allowed[survey.SignedIn].sql == allowed[survey.Anonymous].sql {
		some = or(allowed[survey.SignedIn], allowed[survey.Anonymous])
		allowed[survey.SignedIn], allowed[survey.Anonymous] = truth(false), truth(false)
	}
	for set, v := range allowed {
		some = or(some, both(roleTest(survey.Roles(set)), v))
	}
	return both(some, required), roles
}

func columnGrant(t *survey.Table, column, command string) survey.Roles {
	c := t.Columns[column]
	return map[string]survey.Roles{"SELECT": c.Select, "INSERT": c.Insert, "UPDATE": c.Update, "DELETE": t.Delete}[command]
}

// granted returns the roles that may run a command. Readers need the key, which is always sent.
func granted(t *survey.Table, command string) (roles survey.Roles) {
	for name := range t.Columns {
		roles |= columnGrant(t, name, command)
	}
	if command == "SELECT" {
		for _, k := range t.Def.Key {
			roles &= t.Columns[t.Def.Columns[k].Name].Select
		}
	}
	return roles
}

func roleTest(roles survey.Roles) value {
	anonymous := isNull(claim("sub"))
	return [...]value{truth(false), negation(anonymous), anonymous, truth(true)}[roles]
}
