package query

import (
	"strings"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/query/like"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

func isCitext(t row.Type) bool { return t.Name == "citext" || strings.HasSuffix(t.Name, ".citext") }

func (c *compiler) like(t syntax.Test, not bool) *node {
	n := c.leaf(opLike)
	if not {
		n.op = opNotLike
	}
	if t.Left.Kind != syntax.IsColumn || t.Args[0].Kind == syntax.IsColumn && c.q.terms[t.Args[0].Term].source != nil {
		c.fail(t.Left.Pos, "LIKE needs a column before it and a pattern after it")
	}
	n.col = c.use(t.Left)
	typ := c.typ(n.col)
	n.collate = typ.Collation
	dynamic, folds := isDynamic(typ), sqldialect.Of(typ.Engine).LikeFoldsCase
	citext := isCitext(typ)
	n.fold = folds || t.Op == "ilike"
	switch {
	case folds && t.Op == "ilike":
		c.fail(t.Pos, "SQLite has no ILIKE: its LIKE ignores the case of ASCII letters")
	case !dynamic && typ.Kind != row.Text && !citext:
		c.fail(t.Pos, "column %s is %s, not text", t.Left.Text, typ.Kind)
	}
	if !folds {
		n.escape = `\`
	}
	if t.Escape != nil {
		n.escape = *t.Escape
		if utf8.RuneCountInString(n.escape) > 1 || folds && n.escape == "" || n.escape == "%" || n.escape == "_" {
			c.fail(t.Pos, "ESCAPE takes one character that is no wildcard")
		}
	}
	if o := t.Args[0]; o.Kind == syntax.IsParam {
		n.arg = c.param(o, row.Type{Kind: row.Text}, false)
	} else if o.Kind == syntax.IsColumn {
		n.col2 = o.Term
	} else if o.Kind == syntax.IsString {
		n.arg = arg{value: row.TextValue(o.Text), typ: row.Type{Kind: row.Text}}
		if _, err := like.Compile(o.Text, n.escape, n.fold); err != nil {
			c.fail(o.Pos, "%v", err)
		}
	} else if o.Kind != syntax.IsNull {
		c.fail(o.Pos, "a pattern must be a string")
	}
	switch {
	case dynamic && typ.Affinity != row.AffinityText:
		return c.rerun(n, "column %s: LIKE converts values that are not text", t.Left.Text)
	case dynamic:
	case citext:
		return c.rerun(n, "column %s: citext folds case by the database's locale", t.Left.Text)
	case typ.Collation == row.RTrim || typ.Collation == row.Custom:
		return c.rerun(n, "column %s: LIKE under collation %s", t.Left.Text, typ.Collation)
	case n.fold && typ.Collation != row.C:
		n.byLocale = c.q.terms[n.col].source != nil
		return c.rerun(n, "column %s: ILIKE folds case by the database's locale", t.Left.Text)
	}
	return n
}
