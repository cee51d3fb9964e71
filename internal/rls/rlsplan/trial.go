package rlsplan

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// PostgreSQL checks the body of a function only when it runs. A translation would serve what a
// broken function was meant to allow, so each policy is first run once as each client role.

// trial is the outcome of running the read policies of a table.
type trial struct {
	readers  survey.Roles
	broken   bool   // a policy has raised an error
	reason   string // why the first role that was granted the table may not read it
	findings []finding.Finding
}

const insufficientPrivilege = "42501"

// trialActors have ids of the two types to which policies cast them.
var trialActors = map[survey.Roles][]string{
	survey.SignedIn:  {`{"id":"00000000-0000-0000-0000-000000000000"}`, `{"id":"0"}`},
	survey.Anonymous: {`{}`},
}

// run runs a statement as a role. It returns nil if that succeeds, or if it fails only because of
// the made-up actor's claims.
func (pl *planner) run(role survey.Roles, sql string) (*sqlrole.Failure, error) {
	if pl.passed[attempt{role, sql}] {
		return nil, nil
	}
	for _, actor := range trialActors[role] {
		failure, err := pl.Catalog.Try(pl.ctx, pl.trialIdentity(actor), sql)
		if failure == nil || !strings.HasPrefix(failure.State, "22") {
			return asPlainRaise(failure), err
		}
	}
	return nil, nil
}

// asPlainRaise gives the failure of a RAISE the default code, so that the refusal of a made-up
// actor is not taken for broken SQL or a missing grant.
func asPlainRaise(f *sqlrole.Failure) *sqlrole.Failure {
	if !isMistake(f) || !f.Deliberate {
		return f
	}
	plain := *f
	plain.State = raiseException
	return &plain
}

// trialIdentity returns the identity of a made-up actor, who has the role that is being planned.
func (pl *planner) trialIdentity(actor string) sqlrole.Identity {
	var attributes map[string]any
	_ = json.Unmarshal([]byte(actor), &attributes) // it is a constant
	if pl.chosen != "" {
		attributes["role"] = pl.chosen
	}
	raw, _ := json.Marshal(attributes)
	return pl.set.Config.Identity(raw)
}

// tryRoles finds the roles that Tidewire can switch to.
func (pl *planner) tryRoles() error {
	pl.unassumable = map[survey.Roles]finding.Finding{}
	for _, role := range bothRoles {
		name := pl.set.RoleName(role)
		why := &sqlrole.Unassumable{Role: name, User: pl.db.User, Missing: pl.db.Roles&role == 0}
		refusal := finding.Finding{Code: CodeRole, Message: why.Error(), Fix: why.Fix()}
		if why.Missing {
			pl.unassumable[role] = refusal
			continue
		}
		failure, err := pl.run(role, "SELECT")
		switch {
		case err != nil:
			return err
		case failure == nil:
			pl.set.Assumable |= role
		case failure.State == insufficientPrivilege:
			pl.unassumable[role] = refusal
		default:
			return fmt.Errorf("switching to the role %s: %s", name, failure.Message)
		}
	}
	return nil
}

// CheckRole returns a finding if Tidewire cannot switch to the role of actors with an id.
func CheckRole(ctx context.Context, catalog sqlrole.Catalog, config sqlrole.Config) (*finding.Finding, error) {
	pl, err := newPlanner(ctx, Request{Catalog: catalog, Config: config})
	if err != nil {
		return nil, err
	}
	if f, found := pl.unassumable[survey.SignedIn]; found {
		return &f, nil
	}
	return nil, nil
}

// try runs the read policies of a table, once.
func (pl *planner) try(t *survey.Table) (trial, error) {
	if tried, done := pl.trials[t]; done {
		return tried, nil
	}
	var tried trial
	for _, role := range bothRoles {
		if keyReaders(t)&pl.set.Assumable&role == 0 {
			continue
		}
		what, failure, err := pl.tryAs(role, t)
		if err != nil {
			return tried, err
		}
		if failure == nil {
			tried.readers |= role
			continue
		}
		// A RAISE that no anonymous actor can avoid says nothing about the other role.
		denied := failure.State == insufficientPrivilege || role == survey.Anonymous && failure.State == raiseException
		tried.broken = tried.broken || !denied
		if tried.reason != "" || denied && role == survey.Anonymous { // that is how many applications keep it out
			continue
		}
		tried.reason = fmt.Sprintf("%s fails for the role %s: %s", what, pl.set.RoleName(role), failure.Message)
		fix := "correct the policy, or the function or the grant that it needs"
		if failure.State == undefinedObject {
			fix = "map the setting to a claim in postgres.row_security.settings, or correct the policy"
		}
		tried.findings = append(tried.findings, finding.Finding{Code: CodeClosed, Message: tried.reason, Fix: fix})
	}
	pl.trials[t] = tried
	return tried, nil
}

const (
	undefinedObject = "42704"
	raiseException  = "P0001"
)

// tryAs returns the first failure that does not depend on a row or on claims, and what has failed.
func (pl *planner) tryAs(role survey.Roles, t *survey.Table) (what string, _ *sqlrole.Failure, _ error) {
	failure, err := pl.run(role, readSQL(t))
	if err != nil || isMistake(failure) {
		return "reading " + t.Name.String(), failure, err
	}
	for _, p := range t.Policies {
		if !needsTrial(role, t, p) {
			continue
		}
		if failure, err := pl.tryPolicy(role, t, p); failure != nil || err != nil {
			return fmt.Sprintf("policy %q", p.Name), failure, err
		}
	}
	return "", nil, nil
}

// readSQL makes PostgreSQL apply the policies of a table, and reads no row.
func readSQL(t *survey.Table) string {
	return "SELECT " + sqltext.Quote(t.Def.Columns[t.Def.Key[0]].Name) + " FROM " + sqltext.QuoteTable(t.Name) + " LIMIT 0"
}

// needsTrial reports whether a policy decides what a role reads, and may call a function.
func needsTrial(role survey.Roles, t *survey.Table, p survey.Policy) bool {
	return t.RowSecurity && decidesReads(p) && p.Roles&role != 0 && strings.Contains(p.Using, "(")
}

// policySQL evaluates a policy for a row of NULLs, because the table may be empty.
func policySQL(t *survey.Table, p survey.Policy) string {
	return "SELECT (" + p.Using + ") FROM pg_catalog.unnest(ARRAY[NULL::" + sqltext.QuoteTable(t.Name) + "]) AS " + sqltext.Quote(t.Table)
}

// tryPolicy returns the failure of a policy, unless another row or another actor might pass.
func (pl *planner) tryPolicy(role survey.Roles, t *survey.Table, p survey.Policy) (*sqlrole.Failure, error) {
	if name := unavoidableRaiser(pl.db, p.Using); name != "" {
		return &sqlrole.Failure{State: raiseException, Message: name + "() always raises an error", InFunction: true}, nil
	}
	failure, err := pl.run(role, policySQL(t, p))
	switch {
	case failure == nil:
		return nil, err
	case failure.State == insufficientPrivilege: // unlike the policy, its text needs USAGE on the schemas that it names
		return nil, nil
	case isMistake(failure) && (failure.InFunction || failure.State == undefinedObject):
		return failure, nil
	case strings.HasPrefix(failure.State, "P0") && isConstant(pl.db, t, p.Using): // the class of PL/pgSQL's own errors
		return failure, nil
	}
	return nil, nil
}

// isMistake reports whether a failure is one of SQL itself: an unsupported feature, a write, an
// unknown schema, name or type, a missing privilege, or endless recursion.
func isMistake(f *sqlrole.Failure) bool {
	return f != nil && slices.Contains([]string{"0A", "25", "3F", "42", "54"}, f.State[:2])
}

// supabaseFunctions has, for each function that the translator knows by its name alone, a condition
// that holds for supabaseActor if the function does what Supabase's does.
var supabaseFunctions = map[string]string{
	"uid":   "auth.uid()::text = '00000000-0000-4000-8000-00000000000a'",
	"email": "auth.email() = 'a@example.com'",
	"role":  "auth.role() = 'authenticated'",
	"jwt":   "auth.jwt()::jsonb = current_setting('" + sqlrole.ClaimsSetting + "')::jsonb",
}

const supabaseActor = `{"id":"00000000-0000-4000-8000-00000000000a","email":"a@example.com"}`

// tryAuthFunctions finds those functions that have the name of one of Supabase's but another
// result.
func (pl *planner) tryAuthFunctions() error {
	identity := pl.trialIdentity(supabaseActor)
	for i := range pl.db.Functions {
		f := &pl.db.Functions[i]
		condition := supabaseFunctions[f.Name]
		if f.Schema != "auth" || condition == "" || len(f.Args) > 0 || pl.set.Assumable&survey.SignedIn == 0 {
			continue
		}
		if f.Name == "role" && pl.chosen != "" {
			condition = "auth.role() = current_user"
		}
		failure, err := pl.Catalog.Try(pl.ctx, identity, "SELECT 1 / (("+condition+") IS TRUE)::int")
		if err != nil {
			return err
		}
		if failure != nil || !onlyReadsItsClaim(f, pl.set.Config) {
			pl.unusual = append(pl.unusual, f)
		}
	}
	return nil
}

// unusualFunction returns why a translation would be wrong if one of these functions is called.
func (pl *planner) unusualFunction(r *reach) string {
	for v := range r.visited {
		if f, ok := v.object.(*survey.Function); ok && slices.Contains(pl.unusual, f) {
			return "the functions of the schema auth do not return the claims as Supabase's do"
		}
	}
	return ""
}
