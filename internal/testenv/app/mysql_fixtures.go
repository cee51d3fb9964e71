package app

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
)

// This file translates the SQL that fixtures write for both PostgreSQL and SQLite. It knows only
// the forms that the tests in scripts/mysql-tests use, and leaves MySQL's own forms as they are.

// rewrite replaces the matches of a pattern by a template.
type rewrite struct {
	pattern  *regexp.Regexp
	template string
}

func applyAll(rewrites []rewrite, sql string) string {
	for _, r := range rewrites {
		sql = r.pattern.ReplaceAllString(sql, r.template)
	}
	return sql
}

var statementRewrites = []rewrite{
	{regexp.MustCompile(`INSERT INTO ([^;]*) ON CONFLICT DO NOTHING`), "INSERT IGNORE INTO $1"},
	{regexp.MustCompile(`(WITH RECURSIVE [^;]*?\))\s*(INSERT (?:IGNORE )?INTO \w+(?: \([^)]*\))?) SELECT`), "$2 $1 SELECT"},
	{regexp.MustCompile(`\bRELEASE (\w+)\s*(;|$)`), "RELEASE SAVEPOINT $1$2"},
	{regexp.MustCompile(` lines `), ` "lines" `}, // The word is reserved.
}

// typeRewrites apply within CREATE TABLE. MySQL cannot index a whole text, and its timestamp has
// neither fractions nor years after 2038.
var typeRewrites = []rewrite{
	{regexp.MustCompile(`(?i)(\w"? )text\b([ ,)\n]|$)`), "${1}varchar(191)$2"},
	{regexp.MustCompile(`(?i) timestamp(tz)?\b`), " datetime(6)"},
	{regexp.MustCompile(` jsonb\b`), " json"},
}

var (
	createTable   = regexp.MustCompile(`(?i)CREATE TABLE [^;]*\)`)
	namelessIndex = regexp.MustCompile(`(?i)INDEX ON `)
	// columnReference captures a column, and its whole REFERENCES clause. Within that it captures
	// the other table, the other column and the actions.
	columnReference = regexp.MustCompile(`(?i)[(,]\s*(\w+) [^,(]*?(?:\(\d+\)[^,(]*?)?` +
		`( REFERENCES (\w+)( ?\(\w+\))?((?: ON (?:DELETE|UPDATE) (?:CASCADE|SET NULL))*))`)
)

// forMySQL translates statements.
func forMySQL(statements string) string {
	statements = applyAll(statementRewrites, statements)
	statements = namelessIndex.ReplaceAllStringFunc(statements, func(string) string {
		return fmt.Sprintf("INDEX i%d ON ", rand.Uint32())
	})
	return createTable.ReplaceAllStringFunc(statements, func(table string) string {
		return withForeignKeys(applyAll(typeRewrites, table))
	})
}

// withForeignKeys moves each REFERENCES that follows a column, which MySQL would silently ignore,
// to the end of a CREATE TABLE.
func withForeignKeys(table string) string {
	var keys strings.Builder
	for _, m := range columnReference.FindAllStringSubmatch(table, -1) {
		column, clause, target, targetColumn, actions := m[1], m[2], m[3], m[4], m[5]
		if strings.EqualFold(column, "FOREIGN") || strings.EqualFold(column, "CONSTRAINT") {
			continue
		}
		table = strings.Replace(table, clause, "", 1)
		fmt.Fprintf(&keys, ", FOREIGN KEY (%s) REFERENCES %s%s%s", column, target, cmp.Or(targetColumn, " (id)"), actions)
	}
	return strings.TrimSuffix(table, ")") + keys.String() + ")"
}
