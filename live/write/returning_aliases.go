package write

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
)

// The database says from which table a returned column comes, but not from which mention of it. In
//
//	UPDATE people p SET … FROM people boss WHERE … RETURNING p.id, boss.id AS boss, boss.salary
//
// only the text tells that the salary belongs to the second key.

// returnedItem is an item of a RETURNING list.
type returnedItem struct {
	alias  string // of its table, or empty
	isStar bool
	name   string // its first token after the alias
}

// returnedItems parses the outermost RETURNING list among tokens without comments.
func returnedItems(tokens []sqltext.Token) (items []returnedItem) {
	depth := 0
	for i, t := range tokens {
		switch {
		case t.Is("("), t.Is("["):
			depth++
		case t.Is(")"), t.Is("]"):
			depth--
		case depth == 0 && (t.Is("returning") || t.Is(",") && items != nil):
			items = append(items, firstItemOf(tokens[i+1:]))
		}
	}
	return items
}

func firstItemOf(tokens []sqltext.Token) (item returnedItem) {
	for len(tokens) > 0 && (tokens[0].Is("(") || tokens[0].Is("cast")) {
		tokens = tokens[1:]
	}
	for len(tokens) > 2 && tokens[1].Is(".") {
		item.alias = strings.ToLower(tokens[0].Text)
		tokens = tokens[2:]
	}
	if len(tokens) > 0 {
		item.isStar = tokens[0].Is("*")
		item.name = tokens[0].Text
	}
	return item
}

// withAliases returns a copy of the statement's result columns with the aliases of their tables.
func (s *statement) withAliases(columns []sqltx.Column) []sqltx.Column {
	columns = slices.Clone(columns)
	rest := columns
	take := func(width int, alias string) {
		for c := range width {
			rest[c].Alias = alias
		}
		rest = rest[width:]
	}
	for i, item := range s.items {
		later := min(len(rest), len(s.items)-i-1)
		switch {
		case len(rest) == 0:
		case !item.isStar:
			rest[0].Indirect = !strings.EqualFold(item.name, rest[0].Origin)
			take(1, item.alias)
		case item.alias != "":
			take(widthOfStar(rest[:len(rest)-later]), item.alias)
		default: // A bare star has each table in turn, so their positions serve as aliases.
			for len(rest) > later {
				take(widthOfStar(rest[:len(rest)-later]), strconv.Itoa(len(rest)))
			}
		}
	}
	return columns
}

// widthOfStar counts the first columns that are different ones of a single table.
func widthOfStar(columns []sqltx.Column) int {
	for i, c := range columns {
		isRepeated := slices.ContainsFunc(columns[:i], func(earlier sqltx.Column) bool { return earlier.Origin == c.Origin && c.Origin != "" })
		if isRepeated || c.Table != columns[0].Table {
			return i
		}
	}
	return len(columns)
}

// hasSelfJoin reports whether a result has columns of one table under several aliases.
func hasSelfJoin(columns []sqltx.Column) bool {
	return slices.ContainsFunc(columns, func(c sqltx.Column) bool { return slices.ContainsFunc(columns, c.IsOfOtherRow) })
}

// beforeReturnedItems returns the tokens up to and including the outermost RETURNING, without what
// is inside parentheses. It returns nil if there is no such keyword.
func beforeReturnedItems(tokens []sqltext.Token) (head []sqltext.Token) {
	depth := 0
	for _, t := range tokens {
		if depth == 0 {
			head = append(head, t)
		}
		switch {
		case t.Is("("):
			depth++
		case t.Is(")"):
			depth--
		case depth == 0 && t.Is("returning"):
			return head
		}
	}
	return nil
}

// prefixFor returns what qualifies a key in the RETURNING list, for the row of a returned column.
func prefixFor(key string, c sqltx.Column, head []sqltext.Token, engine row.Engine) (prefix string, found bool) {
	if engine == row.SQLite { // Its list can name only the written table, and needs no prefix.
		return "", head != nil && !c.Indirect
	}
	for _, name := range namesOfTable(c.Table.Table, head) {
		if !c.Indirect && (c.Alias == "" || isNameOf(name, c.Alias)) {
			return name.Raw + ".", true
		}
	}
	for i := range len(head) - 2 { // A subquery has the key if the statement joins by it.
		if isNameOf(head[i], c.Alias) && head[i+1].Is(".") && isNameOf(head[i+2], key) {
			return head[i].Raw + ".", true
		}
	}
	return "", false
}

var (
	beforeTable = strings.Fields("update into from join using only , .")
	afterTable  = strings.Fields(`set where returning using on join inner left right full cross natural tablesample
		values select table default overriding with`)
)

// namesOfTable returns the alias, or else the name, of each mention of a table.
func namesOfTable(table string, head []sqltext.Token) (names []sqltext.Token) {
	for i := 1; i+1 < len(head); i++ {
		next := head[i+1]
		switch {
		case !isNameOf(head[i], table), !slices.ContainsFunc(beforeTable, head[i-1].Is), next.Is("."), next.Is("="):
		case next.Is("as"):
			names = append(names, head[i+2]) // The last token is RETURNING.
		case next.Kind == sqltext.Symbol, slices.ContainsFunc(afterTable, next.Is):
			names = append(names, head[i])
		default:
			names = append(names, next)
		}
	}
	return names
}
