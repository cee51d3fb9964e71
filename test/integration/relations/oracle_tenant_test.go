package relations_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// tenant is a [workspace] whose rules pass through rows that do not name the actor, and so are
// decided by proofs. Read a project as a company, an issue as a channel, a comment as a message,
// and an issue's label without points as a ban.
//
// Most writes concern one person and one issue, so that a grant, a post and a revocation meet. Both
// are often new, because the engine has to fetch only the proofs that it has not seen.
type tenant struct {
	*workspace
	person, issue int
	last          map[string]int // the highest id of each table
}

// burst is more comments than the probe of a short list reads.
const burst = 24

// searchWhere finds the comments with the title B.
const searchWhere = "search(title, $q)"

const commentsFTS = `CREATE VIRTUAL TABLE comment_fts USING fts5(title);
	CREATE TRIGGER added AFTER INSERT ON comment BEGIN INSERT INTO comment_fts (rowid, title) VALUES (new.id, new.title); END;
	CREATE TRIGGER changed AFTER UPDATE OF title ON comment BEGIN UPDATE comment_fts SET title = new.title WHERE rowid = new.id; END;
	CREATE TRIGGER removed AFTER DELETE ON comment BEGIN DELETE FROM comment_fts WHERE rowid = old.id; END`

func newTenant(r *rand.Rand, engine row.Engine) *tenant {
	w := &workspace{Rand: r, engine: engine}
	tn := &tenant{workspace: w, person: 4, issue: 1, last: map[string]int{}}
	tn.chooseRules()
	constrained, full := pick(r, 0, 100), pick(r, 0, 50, 100)
	var afterwards []string
	for _, table := range slices.Concat(entityTables, junctionTables) {
		tn.last[table] = 100
		afterwards = append(afterwards, w.createTable(table, constrained)...)
		if r.IntN(100) < full && engine == row.PostgreSQL { // Otherwise a delete has only the key.
			w.setup = append(w.setup, "ALTER TABLE "+table+" REPLICA IDENTITY FULL")
		}
	}
	if engine == row.SQLite {
		w.setup = append(w.setup, commentsFTS)
	}
	tn.fill()
	if engine == row.PostgreSQL {
		w.setup = append(w.setup, "SET CONSTRAINTS ALL IMMEDIATE")
	}
	w.setup = append(w.setup, afterwards...)
	return tn
}

func (tn *tenant) chooseRules() {
	const own = "IN (SELECT project_id FROM member WHERE person_id = $actor.id)"
	const open = " AND (points < 3 OR person_id = $actor.id)"
	const unbanned = " AND NOT EXISTS (SELECT 1 FROM issue_label b WHERE b.issue_id = issue.id AND b.points = 0)"
	const unblocked = " AND NOT EXISTS (SELECT 1 FROM member b WHERE b.person_id = person.id AND b.points = 0)"
	// A label shares an issue with the project of the same id, as a page's ancestor does in a tree.
	const shared = " OR EXISTS (SELECT 1 FROM issue_label s WHERE s.issue_id = issue.id AND s.label_id " + own + ")"
	inProject := pick(tn.Rand, "project_id "+own, "project_id IN VISIBLE project") // The second is a chain.
	tn.rules = map[string]string{
		"project": "id " + own + " AND points < 4",
		"issue":   inProject + open + pick(tn.Rand, "", unbanned, shared),
		"comment": "issue_id IN VISIBLE issue" + pick(tn.Rand, "", open),
		"person":  "id IN (SELECT person_id FROM member WHERE " + inProject + ")" + pick(tn.Rand, "", "", unblocked),
		"member":  "person_id = $actor.id",
	}
}

func (tn *tenant) fill() {
	add := func(sql string) { tn.setup = append(tn.setup, sql) }
	for id := 1; id <= 4; id++ {
		add(tn.insert("person", id, nil))
		add(tn.insert("project", id, cells("points", 1)))
		add(tn.insert("label", id, cells("project_id", 1)))
	}
	for id := 1; id <= 4; id++ {
		add(tn.append("member", "project_id", 1+id/3, "person_id", id, "points", 1))
		add(tn.insert("issue", id, cells("project_id", 1+id/3, "person_id", id, "parent_id", "NULL", "points", 1)))
	}
	for i := range 8 {
		add(tn.post(1+i%4, 1+tn.IntN(4), 1))
	}
}

// cells returns the values for an insert, from pairs of a column and a value.
func cells(pairs ...any) map[string]string {
	values := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		values[fmt.Sprint(pair[0])] = fmt.Sprint(pair[1])
	}
	return values
}

// append returns an insert with a new id.
func (tn *tenant) append(table string, pairs ...any) string {
	tn.last[table]++
	return tn.insert(table, tn.last[table], cells(pairs...))
}

func (tn *tenant) post(issue, person, points int) string {
	return tn.append("comment", "issue_id", issue, "person_id", person, "points", points)
}

func (tn *tenant) queries() []query.Definition {
	version := []string{"v"}
	author := query.Include{One: "person", By: "person_id", Columns: version}
	withAuthor := map[string]query.Include{"author": author}
	comments := query.Include{Many: "comment", By: "issue_id", Order: "id DESC", Limit: 2, Columns: version, Include: withAuthor}
	written := query.Include{Many: "comment", By: "person_id", Order: "id DESC", Limit: 2, Columns: version}
	issue := query.Include{One: "issue", By: "issue_id", Columns: version, Include: withAuthor}
	all := []query.Definition{
		{Name: "messages", Entity: "comment", Where: "issue_id = $p", Include: withAuthor},
		{Name: "channels", Entity: "issue", Include: map[string]query.Include{"last": comments, "n": {Count: "comment", By: "issue_id"}}},
		{Name: "newest", Entity: "comment"},
		{Name: "activity", Entity: "comment", Include: map[string]query.Include{"author": author, "issue": issue}},
		{Name: "people", Entity: "person", Include: pick(tn.Rand, nil, map[string]query.Include{"written": written})},
		{Name: "links", Entity: "issue_label", Where: "label_id = $actor.id", Include: map[string]query.Include{"issue": issue}},
	}
	for i := range all {
		all[i].Order = "id DESC"
		all[i].Limit = pick(tn.Rand, 2, 3)
		all[i].Columns = version
	}
	all[len(all)-1].Columns = nil // Its key may not be its id.
	return append(all, tn.search(), tn.totals("comment", ""), tn.totals("comment", "person_id = $p AND points < 4"), tn.totals("issue", ""))
}

func (tn *tenant) search() query.Definition {
	return query.Definition{
		Name: "found", Entity: "comment", Where: searchWhere, Input: map[string]query.Param{"q": {Default: []byte(`"b"`)}},
		Order: "relevance DESC, id DESC", Limit: pick(tn.Rand, 0, 3), Columns: []string{"v"},
	}
}

func (tn *tenant) totals(entity, where string) query.Definition {
	def := query.Definition{Name: fmt.Sprint(entity, "Totals", len(where)), Entity: entity, Where: where}
	def.Values = map[string]string{"n": "count(*)", "x": pick(tn.Rand, "sum(v)", "sum(points)", "max(v)")}
	def.Group = pick(tn.Rand, nil, []string{"person_id"}, []string{referencesOf(entity)[0].column})
	return def
}

// transaction returns random writes. They may violate a constraint.
func (tn *tenant) transaction() string {
	var statements []string
	for range pick(tn.Rand, 1, 1, 1, 2) {
		change := pick(tn.Rand, tn.changePerson, tn.changePerson, tn.changeIssue, tn.changeIssue, tn.changeComments)
		statements = append(statements, change()...)
	}
	return strings.Join(statements, "; ")
}

// retractions returns a source of transactions in which person 4 posts, and then joins or leaves
// the first project while the post is deleted. Deciding a post by later proofs shows no state.
func (tn *tenant) retractions() func() string {
	step := 0
	return func() string {
		step++
		if step%2 == 1 {
			return tn.post(1, 4, 1)
		}
		access := "DELETE FROM member WHERE person_id = 4"
		if step%4 == 2 {
			access = tn.append("member", "project_id", 1, "person_id", 4, "points", 1)
		}
		return fmt.Sprint(access, "; DELETE FROM comment WHERE id = ", tn.last["comment"])
	}
}

func (tn *tenant) changePerson() []string {
	join := func() string {
		return tn.append("member", "project_id", tn.lowID(3), "person_id", tn.person, "points", tn.IntN(6))
	}
	// No state then has both the comments and the new access.
	retraction := pick(tn.Rand, nil, []string{fmt.Sprint("DELETE FROM comment WHERE person_id = ", tn.person)})
	switch n := tn.IntN(10); {
	case n < 3:
		hire := tn.append("person")
		tn.person = tn.last["person"]
		return []string{hire, join(), tn.post(pick(tn.Rand, 1, 1, tn.issue), tn.person, 1)}
	case n < 5:
		return append(retraction, join())
	case n < 7:
		return append(retraction, fmt.Sprint("DELETE FROM member WHERE person_id = ", tn.person))
	case n < 9:
		return []string{fmt.Sprint("DELETE FROM member WHERE person_id = ", tn.person-1-tn.IntN(2))}
	}
	return []string{tn.update("person", "big", "1", fmt.Sprint("id = ", tn.person))}
}

func (tn *tenant) changeIssue() []string {
	byID := fmt.Sprint("id = ", tn.issue)
	switch n := tn.IntN(14); {
	case n < 3:
		return tn.openIssue()
	case n < 8:
		return []string{tn.update("issue", "points", "5 - points", byID)}
	case n < 9:
		return []string{tn.update("issue", "project_id", fmt.Sprint(tn.lowID(3)), byID)}
	case n < 11:
		return []string{tn.append("issue_label", "issue_id", tn.issue, "label_id", tn.lowID(3), "points", tn.IntN(2))}
	case n < 13:
		return []string{fmt.Sprint("DELETE FROM issue_label WHERE issue_id = ", tn.issue)}
	}
	return []string{tn.update("project", "points", pick(tn.Rand, "1", "2", "3", "4"), fmt.Sprint("id = ", tn.lowID(3)))}
}

// openIssue makes an issue with comments. A rule may hide all of a burst but its oldest.
func (tn *tenant) openIssue() []string {
	statements := []string{tn.append("issue", "project_id", tn.lowID(3), "person_id", tn.person, "parent_id", "NULL", "points", pick(tn.Rand, 1, 4))}
	tn.issue = tn.last["issue"]
	statements = append(statements, tn.post(tn.issue, tn.person, 1))
	for range pick(tn.Rand, 0, burst) {
		statements = append(statements, tn.post(tn.issue, 1, 4))
	}
	return statements
}

func (tn *tenant) changeComments() []string {
	recent := fmt.Sprint("id > ", tn.last["comment"]-pick(tn.Rand, 1, 2, 2, burst-3))
	switch tn.IntN(7) {
	case 0, 1:
		return []string{"DELETE FROM comment WHERE " + recent}
	case 2:
		return []string{tn.update("comment", "issue_id", fmt.Sprint(pick(tn.Rand, 1, 3, tn.issue)), recent)}
	case 3, 4:
		return []string{tn.update("comment", "title", pick(tn.Rand, "'B'", "'c'"), recent)}
	}
	return []string{tn.post(pick(tn.Rand, 1, 2, tn.issue), tn.person, 1)}
}
