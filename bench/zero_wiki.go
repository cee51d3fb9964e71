package main

import "strconv"

var zeroWikiTables = zeroSchema{
	"members":       {key: []string{"org_id", "user_id"}, strings: []string{"org_id", "user_id", "role", "email"}},
	"teammates":     {key: []string{"user_id", "org_id", "team"}, strings: []string{"org_id", "team", "user_id"}},
	"pages":         {key: []string{"id"}, numbers: []string{"seq", "deleted_at"}, strings: []string{"id", "org_id", "parent", "title"}},
	"shares":        {key: []string{"user_id", "page"}, strings: []string{"org_id", "page", "user_id"}, booleans: []string{"edit"}},
	"team_shares":   {key: []string{"org_id", "team", "page"}, strings: []string{"org_id", "page", "team"}, booleans: []string{"edit"}},
	"ancestors":     {key: []string{"ancestor", "page"}, strings: []string{"page", "ancestor"}},
	"comments":      {key: []string{"id"}, numbers: []string{"id"}, strings: []string{"page", "user_id", "body"}},
	"favourites":    {key: []string{"user_id", "page"}, strings: []string{"user_id", "page"}},
	"notifications": {key: []string{"id"}, numbers: []string{"id"}, strings: []string{"user_id", "page", "body"}},
}

// zeroWikiIndexes end with the primary key, by which Zero sorts every read of its replica.
var zeroWikiIndexes = []statement{
	sqlOf(`CREATE INDEX ON pages (parent, id)`),
	sqlOf(`CREATE INDEX ON ancestors (page, ancestor)`),
	sqlOf(`CREATE INDEX ON shares (page, user_id)`),
	sqlOf(`CREATE INDEX ON team_shares (page, org_id, team)`),
	sqlOf(`CREATE INDEX ON teammates (org_id, team, user_id)`),
}

// zeroWikiSettings turn off the planner, whose plans for the rule are slower than the written
// order, and a check that only logs statistics.
var zeroWikiSettings = []string{"ZERO_ENABLE_QUERY_PLANNER=false", "ZERO_ENABLE_QUERY_COVERING=false"}

// zeroWikiQuery defines [wikiQueries] for Zero. The comments and the breadcrumbs are included in
// their page, so that its rule is tested once.
func (r wikiRun) zeroWikiQuery(name string, input, user int) string {
	own := zeroText("user_id", strconv.Itoa(user))
	inOrg := zeroText("org_id", wikiOrg)
	member := zeroMembership(own)
	access := member
	if r.form != "flat" {
		access = zeroPageAccess(own)
	}
	visible := zeroJoin("and", zeroIsNull("deleted_at"), access)
	pages := func(condition, more string) string {
		return `{"table":"pages"` + zeroWhere(zeroJoin("and", condition, visible)) + more + "}"
	}
	target := func(column string) string {
		return zeroInclude(zeroRelated("target", column, "pages", "id", zeroWhere(visible)))
	}
	open := zeroText("id", strconv.Itoa(input))

	switch name {
	case "page":
		return pages(open, "")
	case "children":
		return pages(zeroText("parent", strconv.Itoa(input)), "")
	case "breadcrumbs":
		return pages(open, zeroInclude(zeroRelated("path", "id", "ancestors", "page", target("ancestor"))))
	case "comments":
		return pages(open, zeroInclude(zeroRelated("comments", "id", "comments", "page", zeroNewest(commentLimit, "id"))))
	case "roots":
		return pages(zeroJoin("and", inOrg, zeroIsNull("parent")), "")
	case "newest":
		return pages(inOrg, zeroNewest(wikiLimit, "seq", "id"))
	case "favourites":
		return `{"table":"favourites"` + zeroWhere(own) + target("page") + "}"
	case "notifications":
		return `{"table":"notifications"` + zeroWhere(own) + zeroNewest(wikiLimit, "id") + target("page") + "}"
	default:
		return `{"table":"members"` + zeroWhere(zeroJoin("and", inOrg, member)) + "}"
	}
}

// zeroPageAccess returns the recipe's rule for the user whose rows meet own. A page is its own
// ancestor, so one test covers the shares of the page and of those above it.
func zeroPageAccess(own string) string {
	owner := zeroMembership(zeroJoin("and", own, zeroText("role", "owner")))
	teammate := `{"correlation":{"parentField":["org_id","team"],"childField":["org_id","team"]},` +
		`"subquery":{"table":"teammates","alias":"teammate"` + zeroWhere(own) + "}}"
	shared := zeroJoin("or",
		zeroExists(zeroRelated("share", "ancestor", "shares", "page", zeroWhere(own))),
		zeroExists(zeroRelated("team_share", "ancestor", "team_shares", "page", zeroWhere(zeroExists(teammate)))))
	return zeroJoin("or", owner, zeroExists(zeroRelated("above", "id", "ancestors", "page", zeroWhere(shared))))
}

// zeroMembership tests that a row is of [wikiOrg], and that one person's row in members meets a
// condition. The subquery is scalar, so Zero reads it once for a query, and not for each row.
func zeroMembership(condition string) string {
	related := zeroRelated("own_member", "org_id", "members", "org_id", zeroWhere(zeroJoin("and", zeroText("org_id", wikiOrg), condition)))
	return `{"type":"correlatedSubquery","op":"EXISTS","scalar":true,"related":` + related + "}"
}
