// Package rlsplan decides how each entity with row-level security is served: by a rule that was
// translated from its policies, or by PostgreSQL, under the role and the settings of the actor.
//
// # Failing closed
//
// Whatever the translator does not understand is left to PostgreSQL. An entity whose policies raise
// an error, or whose role cannot be assumed, shows no rows, and a finding says why.
package rlsplan

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls"
)

// Entity is an entity that has row_security or imported_policies.
type Entity struct {
	Name  string
	Table row.Name
	// Imported is the fingerprint of the policies that its rules were copied from. It is empty for
	// an entity with row_security.
	Imported string
	// Evaluate means that its policies are never translated.
	Evaluate bool
	Expects  Expectation
}

// Expectation says when an entity may be served although its table has no row-level security.
type Expectation uint8

const (
	// AnyTable always allows it, so that grants alone decide.
	AnyTable Expectation = iota
	// NoIdlePolicies allows it unless the table has policies, which would silently not apply.
	NoIdlePolicies
	// Enabled never allows it, because the entity has no other rule.
	Enabled
)

// Unmet returns a problem and its fix if a table is not as an entity expects. Both are empty
// otherwise.
func (e Expectation) Unmet(t *survey.Table) (problem, fix string) {
	if t.RowSecurity || e == AnyTable || e == NoIdlePolicies && len(t.Policies) == 0 {
		return "", ""
	}
	intent := `give the entity a visible condition, or visible: "TRUE" if all users may have these rows`
	if len(t.Policies) > 0 {
		intent = "set unfiltered: true on the entity if its policies are not meant to apply"
	}
	return fmt.Sprintf("%s has no row-level security, so no policy would keep users from the rows of others", t.Name),
		fmt.Sprintf("run ALTER TABLE %s ENABLE ROW LEVEL SECURITY, or %s", t.SQL(), intent)
}

// Kind says how an entity is read.
type Kind string

// The kinds.
const (
	Translated Kind = "translated" // by Plan.Condition
	Evaluated  Kind = "evaluated"  // under the role of the actor
	Closed     Kind = "closed"     // not at all
	Copied     Kind = "copied"     // by its own rules alone
)

// WriteMode says how an entity is written.
type WriteMode uint8

// The modes.
const (
	AsActor    WriteMode = iota // under the role of the actor
	AsTidewire                  // by its copied rules alone
	Rejected                    // not at all
	Postponed                   // not until Tidewire may switch to the role; only [Set.ModeOf] returns it
)

// Plan is how one entity is served. It is immutable.
type Plan struct {
	Reads
	// Entity is set in the plan of a command.
	Entity string
	// Writes is the usual mode. [Set.ModeOf] has that of one statement.
	Writes WriteMode
	// AnonymousAsTidewire means that anonymous actors, whose role cannot be assumed, write by the
	// copied rules alone.
	AnonymousAsTidewire bool
	// Triggers means that the table has some.
	Triggers bool
	// Findings are for operators. Their subject and severity depend on the declaration that uses
	// the plan, and are set where they are reported.
	Findings []finding.Finding

	readsRole bool // see [TokenUse.Role]; for the policies of all commands

	// These two are set only for copied rules whose policies have not changed.
	callerReaders []callerReader
	ungranted     map[survey.Command][]string // see [Plan.ExceedsGrants]
}

// Reads is the part of a [Plan] on which the results of queries depend.
type Reads struct {
	Kind Kind
	// Reason is the construct that was not translated, or why the entity is closed.
	Reason string
	// Readers are the roles that may read the table, and Columns the columns that each was granted.
	Readers survey.Roles
	Columns map[survey.Roles][]string
	// grants is set for a [TableNeed] without policies, so that [Set.Changed] sees a REVOKE.
	grants survey.ReadGrants
	// Condition is the translation. It may use [Set.Rules] and [Set.Inner], and definitions has the
	// text of those that it does. In an evaluated plan it has the restrictive policies that memory
	// can decide, or is empty.
	Condition   string
	definitions []string
	casts       []rls.Cast // that Condition leaves out
	// Token is what the policies can read of a token.
	Token TokenUse
	// Clock means that Condition has $now.
	Clock bool
	// Depends are the tables that the policies read.
	Depends []Dependency
	// Own is what the policies read of the row that they decide. It is zero if that is unknown.
	Own Dependency
	// Called are the tables that the functions of a statement read, with all such columns.
	Called []Dependency
	// Interval is what the policies depend on that no change announces, or empty.
	Interval string
	// Unfollowed are those of Depends that the change feed lacks. See [UnfollowedInterval].
	Unfollowed []row.Name
	// Unprepared means that a cached plan of a statement could hold a value of another actor.
	Unprepared bool
	// Probes has, in the plan for updates, how PostgreSQL is asked for each role. Unprobed says why
	// it cannot be.
	Probes   map[survey.Roles]Probe
	Unprobed map[survey.Roles]string
}

// Dependency is a table that policies read.
type Dependency struct {
	Table   row.Name
	Columns []string // nil means any
	// Ties has one of the ties of each read of the table. It is nil if any read may lack one.
	Ties []Tie
}

// The codes of findings.
const (
	CodeClosed   = "ROW_SECURITY_CLOSED"
	CodeRole     = "ROW_SECURITY_ROLE"
	CodeInterval = "ROW_SECURITY_INTERVAL"
	CodeImported = "ROW_SECURITY_IMPORTED"
	CodeOutdated = "ROW_SECURITY_OUTDATED"
	CodeBypassed = "ROW_SECURITY_BYPASSED"

	CodeAllowedRole    = "ROW_SECURITY_ALLOWED_ROLE"
	CodeAnonymousRole  = "ROW_SECURITY_ANONYMOUS_ROLE"
	CodeSearchPath     = "ROW_SECURITY_SEARCH_PATH"
	CodeSelfComparison = "ROW_SECURITY_SELF_COMPARISON"
)

// Set is the plans of all entities for one state of the catalog. It is immutable.
type Set struct {
	Config sqlrole.Config // with its defaults
	Plans  map[string]*Plan
	// Rules are the translated functions, and Inner the translated policies of the tables that
	// conditions read. Their names begin with [Prefix].
	Rules map[string]query.Rule
	Inner map[string]query.Visibility
	// Policed are the tables that have row-level security.
	Policed []row.Name
	// Assumable are the roles that Tidewire can switch to.
	Assumable survey.Roles
	// Outdated means that the policies may read other tables than the plans say.
	Outdated bool
	// FoldsCaller means that a cached plan of a function may hold a value of another actor.
	FoldsCaller bool
	// Allowed has the plans for each role that a claim may choose. In those, Chosen is that role.
	Allowed map[string]*Set
	Chosen  string

	standings map[string]standing // by the name of each database role
	readsRole bool                // see [TokenUse.Role]; for the policies of all tables
	planner   *planner            // for [Set.Extend]
}

// Prefix keeps the names that translation makes apart from those of the configuration.
const Prefix = "_rls_"

// unplanned stands for the plan of an entity that a set does not have.
var unplanned = &Plan{Reads: Reads{Kind: Closed, Reason: "its policies have not been read"}, Writes: Rejected}

// Has reports whether the set has a plan with a name. The set may be nil.
func (s *Set) Has(name string) bool { return s != nil && s.Plans[name] != nil }

// Plan returns the plan of an entity. The set may be nil.
func (s *Set) Plan(entity string) *Plan {
	if !s.Has(entity) {
		return unplanned
	}
	return s.Plans[entity]
}

// Changed returns the entities whose results may differ from those under an earlier set.
func (s *Set) Changed(before *Set) (entities []string) {
	samePoliced, sameConfig := slices.Equal(s.Policed, before.Policed), reflect.DeepEqual(s.Config, before.Config)
	for name, p := range s.Plans {
		was := before.Plan(name)
		sameCopy := p.Kind == Copied && was.Kind == Copied && p.Writes == was.Writes && reflect.DeepEqual(p.grants, was.grants)
		if was == unplanned || sameCopy && sameConfig {
			continue
		}
		if !reflect.DeepEqual(p.Reads, was.Reads) || p.Kind == Evaluated && !samePoliced || !sameConfig {
			entities = append(entities, name)
		}
	}
	for name, allowed := range s.Allowed {
		if was := before.Allowed[name]; was != nil {
			entities = append(entities, allowed.Changed(was)...)
		}
	}
	slices.Sort(entities)
	return slices.Compact(entities)
}

// Distrusted returns the set to use while the policies are known to have changed but cannot be
// read. PostgreSQL then evaluates them for every entity that was translated or copied.
func (s *Set) Distrusted(cause error) *Set {
	next := *s
	next.Outdated = true
	next.Plans, next.Allowed = map[string]*Plan{}, map[string]*Set{}
	for name, allowed := range s.Allowed {
		next.Allowed[name] = allowed.Distrusted(cause)
	}
	for name, was := range s.Plans {
		p := *was
		if p.Kind == Translated || p.Kind == Copied && p.Writes == AsActor {
			p.Kind, p.Reason = Evaluated, "the policies have changed, and cannot be read"
		}
		if p.Kind == Evaluated {
			p.Condition, p.casts = "", nil
			p.Depends = slices.Clone(p.Depends)
			for i := range p.Depends {
				p.Depends[i].Ties = nil
			}
			p.Token.Claims = claims.OfToken
			p.Interval, p.Unprepared = "a catalog that cannot be read", true
		}
		p.Findings = append(slices.Clip(p.Findings), finding.Finding{
			Code: CodeOutdated, Message: "the catalog has changed, and reading it fails: " + cause.Error(),
			Fix: "end the transaction that holds a lock on a table with policies",
		})
		next.Plans[name] = &p
	}
	return &next
}

// RoleOf returns the role that stands for an actor.
func RoleOf(anonymous bool) survey.Roles {
	if anonymous {
		return survey.Anonymous
	}
	return survey.SignedIn
}

// RoleName returns the name of one role.
func (s *Set) RoleName(role survey.Roles) string {
	if role == survey.Anonymous {
		return s.Config.AnonymousRole
	}
	return s.Config.Role
}
