package accesslint

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// statementOf returns the tokens of an SQL statement, in lower case. Only the database parses a
// statement, so it has no syntax tree. The linter has no database, so it reads the text as
// PostgreSQL unless that finds a backtick.
func statementOf(sql string) sqltext.Tokens {
	sql = strings.ToLower(sql)
	statement := sqltext.Significant(sql, sqltext.PostgreSQL)
	if statement.Mentions("`") {
		return sqltext.Significant(sql, sqltext.SQLite)
	}
	return statement
}

// paramOf returns the name of a parameter with its $, or "" for any other token.
func paramOf(t sqltext.Token) string {
	if t.Kind != sqltext.Param {
		return ""
	}
	return "$" + t.Text
}

func isActorToken(t sqltext.Token) bool { return isActor(paramOf(t)) }

// inputsOf returns the inputs of statements, each with its $.
func inputsOf(statements ...string) (inputs []string) {
	for _, sql := range statements {
		for _, t := range statementOf(sql) {
			if param := paramOf(t); isInput(param) {
				inputs = append(inputs, param)
			}
		}
	}
	return inputs
}

// leadingTable reads [schema.]table [[AS] alias]. Both results are zero if no name comes first.
// For a table without an alias, alias is the keyword or the symbol after it.
func leadingTable(tokens sqltext.Tokens) (table string, alias sqltext.Token) {
	parts, rest := tokens.Dotted()
	if parts == nil {
		return "", sqltext.Token{}
	}
	return parts[len(parts)-1], rest.Skip("as").At(0)
}

// writtenTables returns the tables that a statement inserts into, updates or deletes from.
func writtenTables(statement sqltext.Tokens) (tables []string) {
	for i, t := range statement {
		before := statement.At(i - 1)
		updates := t.Is("update") && !before.IsAny("do", "for", "key", "then")
		deletes := t.Is("from") && before.Is("delete")
		if !t.Is("into") && !updates && !deletes {
			continue
		}
		target := statement.From(i + 1).Skip("only")
		if target.At(0).Is("or") { // SQLite has UPDATE OR IGNORE and the like.
			target = target.From(2)
		}
		if table, _ := leadingTable(target); table != "" {
			tables = append(tables, table)
		}
	}
	return tables
}

// statementReads finds the tables of a set's statement.
func statementReads(statement sqltext.Tokens) (found []read) {
	for start, t := range statement {
		if !t.Is("select") {
			continue
		}
		subquery := statement[start:]
		if open := statement.Opening(start); open >= 0 {
			subquery = statement[start:statement.Closing(open)]
		}
		inFrom := false
		for i := 0; i < len(subquery); i = subquery.Closing(i) + 1 {
			switch {
			case subquery.Has(i, "where"):
				inFrom = false
			case subquery.Has(i, "from", "join"), subquery.Has(i, ",") && inFrom:
				inFrom = true
				r := readAt(subquery, i+1)
				r.negated = endsInNegation(statement[:start])
				r.onlyDenies = r.negated
				found = append(found, r)
			}
		}
	}
	// A subquery in FROM has no name, and its own tables are in the list.
	return slices.DeleteFunc(found, func(r read) bool { return r.name == "" })
}

// endsInNegation reports whether tokens end in NOT IN, NOT EXISTS or <> ALL, apart from any opening
// parentheses.
func endsInNegation(tokens sqltext.Tokens) bool {
	tokens = slices.DeleteFunc(slices.Clone(tokens), func(t sqltext.Token) bool { return t.Is("(") })
	operator, keyword := tokens.At(len(tokens)-2), tokens.At(len(tokens)-1)
	return operator.Is("not") || operator.IsAny("<>", "!=") && keyword.Is("all")
}

// readAt describes what a subquery of a statement reads of the table that it names at a position.
func readAt(subquery sqltext.Tokens, at int) read {
	table, alias := leadingTable(subquery.From(at))
	r := read{name: table}
	isUser := func(i int) bool { return paramOf(subquery.At(i)) == actorID }
	for i, t := range subquery {
		first := i // This is the position of the qualifier, if the token has one.
		if subquery.At(i - 1).Is(".") {
			first = i - 2
		}
		byAlias := first < i && !subquery.At(first).Names(table)
		if byAlias && !subquery.At(first).Names(alias.Text) {
			continue
		}
		if t.IsName() {
			r.columns = append(r.columns, t.Text)
		}
		if byAlias && subquery.At(first).Kind != alias.Kind {
			continue // With and without quotes it can be two names, so the column excuses no write.
		}
		if subquery.Has(i+1, "=") && isUser(i+2) || subquery.Has(first-1, "=") && isUser(first-2) {
			r.users = append(r.users, t.Text)
		}
		r.parent = r.parent || t.Names("id") && !isUser(i+2) && !isUser(first-2)
	}
	return r
}
