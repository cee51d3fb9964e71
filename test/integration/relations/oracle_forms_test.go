package relations_test

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/live"
)

// ruleForm is how the rules of a [workspace] reach the engine. A seed gives the same rules, queries
// and transactions in every form.
type ruleForm string

const (
	handWritten ruleForm = "hand-written" // The entities have the rules.
	translated  ruleForm = "translated"   // PostgreSQL has them as policies, which become rules again.
	evaluated   ruleForm = "evaluated"    // PostgreSQL applies these policies itself.
)

// clientRole is how the actors appear to the policies.
var clientRole = live.RowSecurity{Role: "colleague", Settings: map[string]any{"app.actor": "sub"}}

// A role belongs to the whole server, so another trial may be creating it.
const createClientRole = `DO $$ BEGIN CREATE ROLE colleague;
	EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$`

// plainActor and raisingActor define the function that stands for $actor.id in policies. The second
// refuses strangers, such as the made-up actor with whom the engine tries a policy.
const (
	plainActor = `CREATE FUNCTION actor() RETURNS integer STABLE LANGUAGE sql AS $$
	SELECT nullif(current_setting('app.actor', true), '')::integer $$`

	raisingActor = `CREATE FUNCTION actor() RETURNS integer STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
	DECLARE me integer := nullif(current_setting('app.actor', true), '')::integer;
	BEGIN
		IF me > 0 THEN RETURN me; END IF;
		RAISE 'a stranger' USING ERRCODE = '%s';
	END $$`
)

// entity returns the declaration of a table.
func (tr *trial) entity(table string) live.Entity {
	e := live.Entity{Name: table, From: table, Visible: tr.rules[table]}
	if tr.form != handWritten {
		e = live.Entity{Name: table, From: table, RowSecurity: true, EvaluatePolicies: tr.form == evaluated}
	}
	if tr.timed {
		e.Columns = columnsOf(table)
	}
	return e
}

// createPolicies gives the database the rules as policies, unless they are hand-written.
func (tr *trial) createPolicies() {
	if tr.form == handWritten {
		return
	}
	p := &policyWriter{oracle: &oracleSQL{workspace: tr.workspace}, statements: []string{plainActor}}
	if tr.form == evaluated && tr.raises != "" {
		p.statements[0] = fmt.Sprintf(raisingActor, tr.raises)
	}
	for _, table := range slices.Concat(entityTables, junctionTables) {
		p.add("GRANT SELECT ON %s TO %s; ALTER TABLE %[1]s ENABLE ROW LEVEL SECURITY", table, clientRole.Role)
		p.add("CREATE POLICY p ON %s USING (%s)", table, p.condition(table, cmp.Or(tr.rules[table], "TRUE")))
	}
	tr.policies = strings.Join(p.statements, ";\n")
	tr.db.exec(createClientRole)
	tr.db.exec(tr.policies)
}

// checkForm makes sure that the trial tests the plan that its form names.
func (tr *trial) checkForm() {
	for _, p := range tr.e.RowSecurityPlans() {
		if p.Plan != string(tr.form) {
			tr.t.Fatalf("%s is %s: %s\n%s", p.Entity, p.Plan, p.Reason, tr.policies)
		}
	}
}

// policyWriter turns rules into policies and their helper functions.
type policyWriter struct {
	oracle     *oracleSQL
	statements []string
}

func (p *policyWriter) add(format string, args ...any) {
	p.statements = append(p.statements, strings.NewReplacer("$actor.id", "actor()", "$now", "now()").Replace(fmt.Sprintf(format, args...)))
}

var (
	subqueryStart = regexp.MustCompile(`(EXISTS )?\(SELECT `)
	inVisible     = regexp.MustCompile(`(\w+) IN VISIBLE (\w+)`)
)

// condition returns the policy for a rule. A policy's subquery sees only visible rows, and so
// stands for VISIBLE. A rule's own subqueries see all rows, and so move into helpers.
func (p *policyWriter) condition(table, rule string) string {
	var policy string
	for at := subqueryStart.FindStringIndex(rule); at != nil; at = subqueryStart.FindStringIndex(rule) {
		end := at[1] + closingParenthesis(rule[at[1]:]) + 1
		policy += rule[:at[0]] + p.helper(table, rule[at[0]:end])
		rule = rule[end:]
	}
	// Applications spell an inherited rule in both ways.
	inherited := "$1 IN (SELECT id FROM $2)"
	if table == "comment" || table == "label" {
		inherited = "EXISTS (SELECT 1 FROM $2 above WHERE above.id = " + table + ".$1)"
	}
	return inVisible.ReplaceAllString(policy+rule, inherited)
}

// helper adds a function for an EXISTS or a subquery of integers, and returns its call. The columns
// that the subquery qualifies with the rule's table become its arguments.
func (p *policyWriter) helper(table, subquery string) string {
	var arguments, types []string
	body := regexp.MustCompile(`\b`+table+`\.\w+`).ReplaceAllStringFunc(subquery, func(column string) string {
		arguments = append(arguments, column)
		types = append(types, "integer")
		return fmt.Sprint("$", len(arguments))
	})
	body = p.oracle.expand(body)
	name := fmt.Sprint("helper", len(p.statements))
	call := name + "(" + strings.Join(arguments, ", ") + ")"
	const create = "CREATE FUNCTION %s(%s) RETURNS %s STABLE SECURITY DEFINER LANGUAGE sql AS $$ %s $$"
	if strings.HasPrefix(body, "EXISTS") {
		p.add(create, name, strings.Join(types, ", "), "boolean", "SELECT "+body)
		return call
	}
	p.add(create, name, strings.Join(types, ", "), "SETOF integer", body[1:len(body)-1])
	return "(SELECT " + call + ")"
}

// closingParenthesis returns the position of the first parenthesis that sql has not opened.
func closingParenthesis(sql string) int {
	depth := 0
	return strings.IndexFunc(sql, func(c rune) bool {
		switch c {
		case '(':
			depth++
		case ')':
			depth--
		}
		return depth < 0
	})
}
