package rowsecurity_test

import (
	"log/slog"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// likes is a table of which only signed-in users may read anything. Its second row has no user.
const likes = teams + `
CREATE TABLE likes (id int PRIMARY KEY, doc int, who uuid);
CREATE TABLE flags (id int PRIMARY KEY, who uuid);
CREATE TABLE topics (id int PRIMARY KEY);
CREATE VIEW liked WITH (security_invoker) AS SELECT doc, who FROM likes;
CREATE VIEW liked_docs WITH (security_invoker) AS SELECT doc FROM liked;
INSERT INTO likes VALUES (1, 1, '00000000-0000-4000-8000-000000000001'), (2, 2, NULL);
INSERT INTO topics VALUES (1), (2);
REVOKE ALL ON likes, flags FROM anon;
`

const (
	likedByActor  = "SELECT doc FROM likes WHERE who = $actor.id"
	anonymousRole = " ROW_SECURITY_ANONYMOUS_ROLE: the role anon may not read public.likes,"
)

func docKeys(name, where string) tidewire.Query {
	return over("docs", query.Definition{Name: name, Where: where, Columns: []string{"id"}})
}

// wantAnonymous checks the results of an anonymous user, and the warnings, under both plans.
func wantAnonymous(t *testing.T, cases []withheldCase, warnings ...string) {
	for name, evaluate := range map[string]bool{"translated": false, "evaluated": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			decl := docs()
			decl.entities[0].EvaluatePolicies = evaluate
			decl.sets = []query.Set{{Name: "mine", SQL: likedByActor}, {Name: "all", SQL: "SELECT doc FROM likes"}}
			for _, c := range cases {
				decl.queries = append(decl.queries, c.query)
			}
			s := newDatabase(t, likes+policy("docs", "id < 3")+"INSERT INTO docs VALUES (3, 3)").serve(decl)
			u := s.user(0)
			for _, c := range cases {
				input := object{}
				for name := range c.query.Input {
					input[name] = []int{1, 2}
				}
				r := u.follow(c.query.Name, input)
				testenv.Eventually(t, c.query.Name+" to be live", func() bool { return r.Live() || r.refused() })
				if got := r.text(); got != c.want || r.refused() {
					t.Errorf("%s = %s (refused: %t), want %s", c.query.Name, got, r.refused(), c.want)
				}
			}
			wantWarnings(t, s, warnings...)
		})
	}
}

func signedIn(q tidewire.Query) tidewire.Query {
	q.Guard = tidewire.Authenticated
	return q
}

func withIDs(q tidewire.Query) tidewire.Query {
	q.Input = map[string]query.Param{"ids": {Type: "int", List: true}}
	return q
}

func TestGrantsAreNotNeededForRowsOfAnActorWithoutID(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const (
		both    = `[{"id":1},{"id":2}]`
		unliked = `[{"id":1,"liked":false},{"id":2,"liked":false}]`
		joined  = "SELECT d.id, l.doc IS NOT NULL AS liked FROM docs d LEFT JOIN "
		own     = " l ON l.doc = d.id AND l.who = $actor.id"
	)
	counted := query.Include{Count: "docs", On: map[string]string{"id": "id"}, Where: "id NOT IN (" + likedByActor + ")"}
	wantAnonymous(t, []withheldCase{
		{sql("join", joined+"likes"+own+" ORDER BY 1"), unliked},
		{sql("schema", joined+"public.likes"+own+" ORDER BY 1"), unliked},
		{sql("view", joined+"liked"+own+" ORDER BY 1"), unliked},
		{sql("other table", joined+"likes"+own+" JOIN topics t ON t.id = d.id ORDER BY 1"), unliked},
		{withIDs(sql("input", joined+"likes"+own+" WHERE d.id IN $ids ORDER BY 1")), unliked},
		{sql("exists", "SELECT id, EXISTS ("+likedByActor+" AND doc = d.id) AS liked FROM docs d ORDER BY 1"), unliked},
		{sql("deny list", "SELECT id FROM docs WHERE id NOT IN ("+likedByActor+") ORDER BY 1"), both},
		{docKeys("where", "id NOT IN ("+likedByActor+")"), both},
		{docKeys("not exists", "NOT EXISTS (SELECT 1 FROM likes WHERE doc = docs.id AND ($actor.id = who AND doc > 0))"), both},
		{docKeys("either side", "id NOT IN (SELECT doc FROM likes WHERE who = $actor.id AND doc = 1 OR doc = 2 AND who = $actor.id)"), both},
		{docKeys("nested", "id NOT IN (SELECT doc FROM likes WHERE id IN (SELECT id FROM flags WHERE who = $actor.id))"), both},
		{docKeys("scalar", "(SELECT count(*) FROM likes WHERE who = $actor.id) = 0"), both},
		{docKeys("set", "id NOT IN SET mine"), both},
		{
			over("docs", query.Definition{Name: "include", Where: "id = 1", Columns: []string{"id"}, Include: map[string]query.Include{"n": counted}}),
			`[{"id":1,"n":1}]`,
		},
	})
}

func TestGrantsAreNeededForRowsThatAnActorWithoutIDCouldMatch(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const kept = "SELECT id FROM docs WHERE id NOT IN ("
	queries := []tidewire.Query{
		sql("a claim", kept+"SELECT doc FROM likes WHERE who = $actor.other)"),
		withIDs(sql("b input", kept+"SELECT doc FROM likes WHERE who = $actor.id OR doc IN $ids)")),
		sql("c null", kept+"SELECT doc FROM likes WHERE who IS NOT DISTINCT FROM $actor.id)"),
		sql("d outer join", kept+"SELECT doc FROM likes LEFT JOIN topics ON who = $actor.id)"),
		sql("e twice", kept+likedByActor+" UNION SELECT doc FROM likes)"),
		sql("f view", kept+likedByActor+" UNION SELECT doc FROM liked_docs)"),
		sql("g total", "SELECT id, (SELECT count(*) FROM likes) AS n FROM docs WHERE id NOT IN ("+likedByActor+")"),
		docKeys("h where", "id NOT IN ("+likedByActor+" OR doc = 2)"),
		docKeys("i where null", "id NOT IN (SELECT doc FROM likes WHERE who IS NOT DISTINCT FROM $actor.id)"),
		docKeys("j where claim", "id NOT IN (SELECT doc FROM likes WHERE who = $actor.other)"),
		docKeys("k union", "id NOT IN (SELECT doc FROM likes UNION "+likedByActor+")"),
		docKeys("l sets", "id NOT IN SET all AND id NOT IN SET mine"),
		docKeys("m allow list", "id IN (SELECT doc FROM likes)"),
		// The finding must not ask for a grant on flags, which would be of no use.
		sql("n two tables", kept+"SELECT id FROM flags WHERE who = $actor.id UNION SELECT doc FROM likes)"),
		docKeys("o two tables", "id NOT IN (SELECT id FROM flags WHERE who = $actor.id) AND id IN (SELECT doc FROM likes)"),
		{Definition: query.Definition{Name: "p own table", From: "likes", Where: "doc IN (SELECT id FROM VISIBLE docs)"}},
		docKeys("q nested negation", "id NOT IN (SELECT doc FROM likes WHERE id NOT IN (SELECT id FROM flags WHERE who = $actor.id))"),
		docKeys("r nested total", "id NOT IN (SELECT doc FROM likes WHERE (SELECT count(*) FROM flags WHERE who = $actor.id) = 0)"),
	}
	var cases []withheldCase
	var warnings []string
	for _, q := range queries {
		cases = append(cases, withheldCase{q, `[]`})
		warnings = append(warnings, "query "+q.Name+anonymousRole)
	}
	wantAnonymous(t, cases, warnings...)
}

func TestGrantsOfTheAnonymousRoleAreReportedOnlyWhereItGetsRows(t *testing.T) {
	t.Parallel()
	const popular = "SELECT id, (SELECT count(*) FROM likes WHERE doc = d.id) AS n FROM docs d"
	d := newDatabase(t, likes+policy("docs", "true"))
	members := signedIn(docKeys("members", "id IN (SELECT doc FROM likes)"))
	decl := docs(sql("popular", popular), members)
	s := d.serve(decl)
	wantWarnings(t, s, "query popular"+anonymousRole)
	for _, w := range s.RowSecurityWarnings() {
		for _, want := range []string{"$actor.id", "GRANT SELECT ON public.likes TO anon"} {
			if !strings.Contains(w.Fix, want) {
				t.Errorf("fix = %q, want it to have %q", w.Fix, want)
			}
		}
	}
	d.exec("REVOKE ALL ON docs FROM anon")
	check(s.Redeclare(t.Context(), s.declare(decl, slog.New(slog.DiscardHandler)), nil))
	wantWarnings(t, s)
}
