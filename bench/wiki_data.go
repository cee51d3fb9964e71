package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// The sizes of the wiki. The files config/wiki.* have the same numbers.
const (
	leastPeople  = 200
	leastPages   = 200
	rootPages    = 20
	wikiTopics   = 40 // words in titles, each of which one user searches for
	wikiLimit    = 20 // of the newest pages, the notifications and a search
	commentLimit = 50
)

// wikiOrg is the organization of all users who have a screen.
const wikiOrg = "acme"

// noParent is the parent of a root page.
const noParent = -1

var (
	// pageQueries have the open page as their input.
	pageQueries = []string{"page", "children", "breadcrumbs", "comments"}
	wikiQueries = slices.Concat(pageQueries, []string{"roots", "newest", "favourites", "members", "notifications"})
)

// wikiInput returns the input of a view. Its number is a page, or the topic of a search.
func wikiInput(v view) string {
	switch {
	case slices.Contains(pageQueries, v.query):
		return fmt.Sprintf(`{"id":"%d"}`, v.input)
	case v.query == "search":
		return fmt.Sprintf(`{"org":%q,"text":%q}`, wikiOrg, topic(v.input))
	case v.query == "favourites", v.query == "notifications":
		return "{}"
	default:
		return fmt.Sprintf(`{"org":%q}`, wikiOrg)
	}
}

func topic(n int) string { return fmt.Sprintf("topic%02d", n) }

// numberOf returns the number of a page or a person of [wikiOrg], given its id in a row.
func numberOf(id any) int {
	n, _ := strconv.Atoi(id.(string)) // The benchmark wrote the id.
	return n
}

// permission is what a person may do with a page. Each includes the lower ones.
type permission uint8

const (
	mayNotRead permission = iota
	mayRead
	mayEdit
)

// pageTree has the pages of [wikiOrg] by number, which is also the order of their creation. It
// works out permissions from parents and shares, with no help from a server or the table ancestors.
type pageTree []treePage

type treePage struct {
	parent      int
	children    []int
	trashed     bool
	permissions []permission // by user
}

// add appends a page that inherits the permissions of its parent.
func (t *pageTree) add(parent int) (page int) {
	page = len(*t)
	above := &(*t)[parent]
	above.children = append(above.children, page)
	*t = append(*t, treePage{parent: parent, permissions: slices.Clone(above.permissions)})
	return page
}

// grant gives a user a permission for a page and all below it.
func (t pageTree) grant(user, page int, p permission) {
	t[page].permissions[user] = max(t[page].permissions[user], p)
	for _, child := range t[page].children {
		t.grant(user, child, p)
	}
}

func (t pageTree) sees(user, page int) bool {
	return !t[page].trashed && t[page].permissions[user] >= mayRead
}

// isWithin reports whether a page is another one or lies below it.
func (t pageTree) isWithin(page, ancestor int) bool {
	return page == ancestor || page != noParent && t.isWithin(t[page].parent, ancestor)
}

// isNewest reports whether a page is among the newest that a user sees.
func (t pageTree) isNewest(user, page int) bool {
	newer := 0
	for other := len(t) - 1; other > page && newer < wikiLimit; other-- {
		if t.sees(user, other) {
			newer++
		}
	}
	return newer < wikiLimit && t.sees(user, page)
}

// wikiData is what the database has of [wikiOrg] at one moment.
type wikiData struct {
	tables tableRows
	tree   pageTree
	teams  map[string][]int // the people of each team
}

// readWiki reads the database. If flat is set, all members may edit all pages.
func readWiki(ctx context.Context, db store, flat bool) (*wikiData, error) {
	w := &wikiData{tables: tableRows{}, teams: map[string][]int{}}
	for _, rest := range []string{
		"pages WHERE org_id = 'acme' ORDER BY seq",
		"members WHERE org_id = 'acme'",
		"teammates WHERE org_id = 'acme' ORDER BY team, user_id",
		"shares WHERE org_id = 'acme'",
		"team_shares WHERE org_id = 'acme'",
		"tasks WHERE org_id = 'acme'",
		"favourites WHERE page NOT LIKE 'x%'",
		"notifications WHERE page NOT LIKE 'x%'",
	} {
		rows, err := db.query(ctx, "SELECT * FROM "+rest)
		if err != nil {
			return nil, err
		}
		w.tables[strings.Fields(rest)[0]] = rows
	}
	for _, row := range w.tables["pages"] {
		if row["parent"] == nil {
			w.tree = append(w.tree, treePage{parent: noParent, permissions: make([]permission, len(w.tables["members"]))})
			continue
		}
		page := w.tree.add(numberOf(row["parent"]))
		w.tree[page].trashed = row["deleted_at"] != nil
	}
	for _, row := range w.tables["teammates"] {
		team := row["team"].(string)
		w.teams[team] = append(w.teams[team], numberOf(row["user_id"]))
	}
	w.grantAll(flat)
	return w, nil
}

func (w *wikiData) grantAll(flat bool) {
	for _, member := range w.tables["members"] {
		if flat || member["role"] == "owner" {
			for root := range rootPages {
				w.tree.grant(numberOf(member["user_id"]), root, mayEdit)
			}
		}
	}
	grant := func(user int, share record) {
		p := mayRead
		if share["edit"] == true {
			p = mayEdit
		}
		w.tree.grant(user, numberOf(share["page"]), p)
	}
	for _, share := range w.tables["shares"] {
		grant(numberOf(share["user_id"]), share)
	}
	for _, share := range w.tables["team_shares"] {
		for _, user := range w.teams[share["team"].(string)] {
			grant(user, share)
		}
	}
}

// rows returns what a user's view must show.
func (w *wikiData) rows(ctx context.Context, db store, user int, v view) ([]record, error) {
	seen := func(rows []record, column string) []record {
		return slices.DeleteFunc(slices.Clone(rows), func(r record) bool { return !w.tree.sees(user, numberOf(r[column])) })
	}
	switch v.query {
	case "comments":
		rows, err := db.query(ctx, fmt.Sprintf(`SELECT * FROM comments WHERE page = '%d' ORDER BY id DESC LIMIT %d`, v.input, commentLimit))
		return seen(rows, "page"), err
	case "search":
		rows, err := db.query(ctx, fmt.Sprintf(`SELECT p.* FROM pages p, to_tsquery('simple', '%s:*') wanted,
			to_tsvector('simple', regexp_replace(title, '[-+./:<>@&~]', ' ', 'g')) words
			WHERE org_id = 'acme' AND words @@ wanted ORDER BY ts_rank(words, wanted, 1) DESC, id DESC`, topic(v.input)))
		rows = seen(rows, "id")
		return rows[:min(len(rows), wikiLimit)], err
	case "dashboard":
		return countByStatus(seen(w.tables["tasks"], "page")), nil
	}
	visible := maps.Clone(w.tables)
	visible["pages"] = nil
	for _, page := range w.candidates(user, v) {
		if w.tree.sees(user, page) {
			visible["pages"] = append(visible["pages"], w.tables["pages"][page])
		}
	}
	if v.query == "breadcrumbs" {
		for page := v.input; page != noParent; page = w.tree[page].parent {
			visible["ancestors"] = append(visible["ancestors"], record{"page": strconv.Itoa(v.input), "ancestor": strconv.Itoa(page)})
		}
	}
	return visible.wikiRows(v, user), nil
}

// candidates returns pages that include all that a view shows, so that a comparison need not go
// through the whole tree for each view.
func (w *wikiData) candidates(user int, v view) (pages []int) {
	switch v.query {
	case "page", "breadcrumbs":
		for page := v.input; page != noParent; page = w.tree[page].parent {
			pages = append(pages, page)
		}
	case "children":
		return w.tree[v.input].children
	case "roots":
		for page := range rootPages {
			pages = append(pages, page)
		}
	case "newest":
		for page := len(w.tree) - 1; page >= 0 && len(pages) < wikiLimit; page-- {
			if w.tree.sees(user, page) {
				pages = append(pages, page)
			}
		}
	case "favourites", "notifications":
		for _, row := range w.tables.where(v.query, "user_id", strconv.Itoa(user)) {
			pages = append(pages, numberOf(row["page"]))
		}
	}
	return pages
}

func countByStatus(tasks []record) (rows []record) {
	counts := map[string]float64{}
	for _, task := range tasks {
		counts[task["status"].(string)]++
	}
	for _, status := range slices.Sorted(maps.Keys(counts)) {
		rows = append(rows, record{"status": status, "tasks": counts[status]})
	}
	return rows
}

// wikiRows computes one of [wikiQueries] from rows that include all that it shows, and no page that
// the user may not see.
func (t tableRows) wikiRows(v view, user int) (rows []record) {
	page, own := strconv.Itoa(v.input), strconv.Itoa(user)
	switch v.query {
	case "page":
		return t.where("pages", "id", page)
	case "children":
		return sortedByText(t.where("pages", "parent", page), "id")
	case "breadcrumbs":
		for _, pair := range t.where("ancestors", "page", page) {
			rows = append(rows, t.where("pages", "id", pair["ancestor"])...)
		}
		slices.SortFunc(rows, by("seq"))
		return rows
	case "comments":
		return newestOf(t.where("comments", "page", page), "id", commentLimit)
	case "roots":
		return sortedByText(t.where("pages", "parent", nil), "id")
	case "newest":
		return newestOf(slices.Clone(t["pages"]), "seq", wikiLimit)
	case "members":
		return sortedByText(slices.Clone(t["members"]), "user_id")
	case "favourites":
		rows = sortedByText(t.where("favourites", "user_id", own), "page")
	case "notifications":
		rows = newestOf(t.where("notifications", "user_id", own), "id", wikiLimit)
	}
	for i, row := range rows {
		rows[i] = with(row, "target", t.find("pages", row["page"]))
	}
	return rows
}

// sortedByText sorts rows by a column of digits, for which all collations agree.
func sortedByText(rows []record, column string) []record {
	slices.SortFunc(rows, func(a, b record) int { return strings.Compare(a[column].(string), b[column].(string)) })
	return rows
}
