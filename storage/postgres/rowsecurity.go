package postgres

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Replication ignores row security, so reads and writes agree with the stream only if the policies
// give the role every row. Only the constant true counts: any other condition may depend on the
// session or the row.

// rolePolicies is the FROM and WHERE of the policies p on the table c that apply to the role.
const rolePolicies = `FROM pg_catalog.pg_policy p WHERE p.polrelid = c.oid AND EXISTS (
	SELECT FROM unnest(p.polroles) AS r WHERE CASE r WHEN 0 THEN true ELSE pg_has_role(r, 'USAGE') END)`

// usingTrue tests the policy p. Given a table, pg_get_expr would wait for its lock.
const usingTrue = `CASE WHEN p.polqual::text LIKE '{CONST %' THEN pg_get_expr(p.polqual, 0) = 'true' ELSE false END`

// policyLimitSQL selects, as a [policyLimit], the first command for which the policies of the table
// c limit the role. Writes count only if the role has their privilege. The WITH CHECK of a policy
// is no limit: it rejects a write with an error, as a constraint does.
const policyLimitSQL = `SELECT json_build_object('command', k.command, 'restrictive', x.restrictive)
	FROM (VALUES (1, 'r', 'SELECT', true), (2, 'a', 'INSERT', has_any_column_privilege(c.oid, 'INSERT')),
		(3, 'w', 'UPDATE', has_any_column_privilege(c.oid, 'UPDATE')),
		(4, 'd', 'DELETE', has_table_privilege(c.oid, 'DELETE'))) AS k (n, code, command, granted),
	LATERAL (SELECT bool_or(p.polpermissive AND (k.code = 'a' OR ` + usingTrue + `)) AS permitted,
		min(p.polname::text) FILTER (WHERE NOT p.polpermissive AND k.code <> 'a' AND p.polqual IS NOT NULL AND NOT ` + usingTrue + `) AS restrictive
		` + rolePolicies + ` AND p.polcmd::text IN ('*', k.code)) AS x
	WHERE k.granted AND (x.permitted IS NOT TRUE OR x.restrictive IS NOT NULL) ORDER BY k.n LIMIT 1`

// rowSecuritySQL is the [rowSecurity] of the table c, or NULL if none applies to the role.
const rowSecuritySQL = `CASE WHEN row_security_active(c.oid) THEN json_build_object('active', true, 'limit', (` + policyLimitSQL + `),
	'version', (SELECT string_agg(p.oid || ':' || p.xmin::text, ' ' ORDER BY p.oid) ` + rolePolicies + `)) END`

// rowSecurity is how a table's policies affect this role.
type rowSecurity struct {
	Active  bool
	Version string // changes with each policy that applies to the role
	Limit   policyLimit
}

// policyLimit is a command that does not reach every row. It is zero if there is none.
type policyLimit struct {
	Command     string
	Restrictive string // the name of a restrictive policy that is the cause, if any
}

// policyProblem returns why row security keeps the table out of the feed, with the fix, or "".
func (x *description) policyProblem() string {
	limit, table, role := x.RowSecurity.Limit, sqltext.QuoteTable(x.name()), sqltext.Quote(x.Role)
	if limit.Command == "" {
		return ""
	}
	cause := "row security limits this role's " + limit.Command + ", and replication ignores it: for a role that only Tidewire uses, "
	bypass := "ALTER ROLE " + role + " BYPASSRLS"
	if limit.Restrictive != "" {
		return cause + bypass + ", or exempt the role from the restrictive policy " + sqltext.Quote(limit.Restrictive)
	}
	return cause + bypass + ", or CREATE POLICY tidewire ON " + table + " TO " + role + " USING (true)"
}

// rowSecuritySetting returns an expression for the value of row_security with which a read fails
// rather than miss rows.
//
// With row_security off, the server rejects any read to which policies apply. If a table of the
// feed has policies, it is on, provided that the snapshot shows none that limits the
// role. A policy that changes during the read causes a reset: see [moved].
func (d *Database) rowSecuritySetting() string {
	oids := d.tables.oidsIfSecured()
	if oids == nil {
		return "'off'"
	}
	return `CASE WHEN EXISTS (SELECT FROM unnest('` + oidArray(oids) + `'::oid[]) AS c (oid)
		WHERE CASE WHEN row_security_active(c.oid) THEN EXISTS (` + policyLimitSQL + `) END) THEN 'off' ELSE 'on' END`
}

// oidsIfSecured returns all tables of the feed if row security applies to one, and otherwise nil.
func (r *registry) oidsIfSecured() []uint32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.byOID {
		if f.last.RowSecurity.Active {
			return slices.Collect(maps.Keys(r.byOID))
		}
	}
	return nil
}
