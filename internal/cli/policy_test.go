package cli

import (
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// sqliteFile is a database of the application.
func sqliteFile(t *testing.T, ddl string) (path string, sql func(string)) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "app.db")
	db, err := sqlite.OpenDatabase(path, sqlite.DatabaseOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	sql = func(text string) {
		t.Helper()
		err := db.Write(t.Context(), func(tx *sqlite.Tx) error {
			_, err := tx.Exec(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	sql(ddl)
	return path, sql
}

const cardsDDL = `CREATE TABLE cards (id INTEGER PRIMARY KEY, org TEXT, owner TEXT, level INTEGER, title TEXT NOT NULL, secret TEXT, price NUMERIC, extra JSON);
	INSERT INTO cards VALUES (1, 'red', 'ann', 1, 'a', 's1', 1, '{}'), (2, 'red', 'bob', 5, 'b', 's2', 2, '{}'), (3, 'blue', 'cid', 1, 'c', 's3', 3, '{}'), (4, 'red', NULL, NULL, 'd', 's4', 4, '{}')`

func TestWrongPoliciesAndEntitiesAreNamedWithTheirPlace(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, cardsDDL)
	for _, c := range []struct{ yaml, want string }{
		{`queries: [{name: q, from: cards, guard: public, policy: row.titel == "x"}]`, `queries[0] "q": policy: row.titel: table main.cards has no such column`},
		{`queries: [{name: q, from: cards, guard: public, policy: row.extra == "x"}]`, `queries[0] "q": policy: row.extra: CEL has no exact values of type json`},
		{`queries: [{name: q, from: cards, guard: public, policy: row.title == 3}]`, `queries[0] "q": policy: line 1, column 11: found no matching overload`},
		{`queries: [{name: q, from: cards, guard: public, policy: row.title == null}]`, `queries[0] "q": policy: line 1, column 11: found no matching overload`},
		{`queries: [{name: q, from: cards, guard: public, policy: row.title}]`, `the expression gives string, want bool`},
		{`queries: [{name: q, from: cards, guard: public, policy: row.price}]`, `the expression gives dyn, want bool`},
		{`queries: [{name: q, from: cards, guard: public, policy: 'row.level >'}]`, `queries[0] "q": policy: line 1, column 12: Syntax error`},
		{`queries: [{name: q, from: cards, guard: public, policy: channel == "q"}]`, `undeclared reference to 'channel'`},
		{`queries: [{name: q, from: cards, guard: public, where: titel = 'x'}]`, `queries[0] "q": where at 1: table main.cards has no column "titel"`},
		{`queries: [{name: q, from: nothing, guard: public}]`, `queries[0] "q": from: sqlite: feed: no such table`},
		{`queries: [{name: q, guard: public}]`, `queries[0] "q": want entity or from`},
		{`queries: [{name: q, entity: card, guard: public}]`, `queries[0] "q": there is no entity "card"`},
		{"entities: [{name: card, from: cards}]\nqueries: [{name: q, entity: card, from: cards, guard: public}]", `queries[0] "q": want entity or from`},
		{"entities: [{name: card, from: cards}]\nqueries: [{name: q, from: main.Cards, guard: public}]", `queries[0] "q": the table main.Cards belongs to an entity`},
		{"entities: [{name: card, from: cards, columns: [title]}]\nqueries: [{name: q, entity: card, columns: [secret], guard: public}]", `queries[0] "q": entity "card" does not show column "secret"`},
		{"entities: [{name: card, from: cards, hide: [secret]}]\nqueries: [{name: q, entity: card, columns: [title, secret], guard: public}]", `queries[0] "q": entity "card" does not show column "secret"`},
		{"entities: [{name: card, from: cards}]\nqueries: [{name: q, entity: card, visible: 'TRUE) OR (TRUE', guard: public}]", `queries[0] "q": visible at 5: expected AND, OR or the end`},
		{"entities: [{name: card, from: cards, columns: [title]}]\nqueries: [{name: q, entity: card, columns: [titel], guard: public}]", `queries[0] "q": table main.cards has no column "titel" to show`},
		{"entities: [{name: card, from: cards, hide: [title]}]\nqueries: [{name: q, entity: card, columns: [secret], guard: public}]", `queries[0] "q": cards.secret looks secret, so it is withheld`},
		{"entities: [{name: card, from: cards}, {name: card, from: notes}]\nqueries: [{name: q, entity: note, guard: public}]", `entities[1] "card": declared twice`},
		{"entities: [{from: cards}]", `entities[0]: name is missing`},
		{"entities: [{name: card}]", `entities[0] "card": from is missing`},
		{"entities: [{name: card, from: cards}, {name: card, from: others}]", `entities[1] "card": declared twice`},
		{"entities: [{name: card, from: cards, columns: [title], hide: [secret]}]", `entities[0] "card": columns and hide exclude each other`},
		{"entities: [{name: card, from: cards, every: 30ms}]", `entities[0] "card": every is 30ms, but must be at least 1s`},
		{"entities: [{name: card, from: cards, columns: [titel]}]", `entities[0] "card": table main.cards has no column "titel" to show`},
		{"entities: [{name: card, from: cards, hide: [sceret]}]", `entities[0] "card": hide: table main.cards has no column "sceret"`},
		{"entities: [{name: card, from: cards, hide: [id]}]", `entities[0] "card": hide: column "id" is of the primary key`},
		{"entities: [{name: card, from: cards, visible: ogr = $actor.org}]", `entities[0] "card": visible at 1: table main.cards has no column "ogr"`},
		{"entities: [{name: card, from: cards, policy: row.owner == 7}]", `entities[0] "card": policy: line 1, column 11: found no matching overload`},
		{"entities: [{name: card, from: nothing}]", `entities[0] "card": from: sqlite: feed: no such table`},
	} {
		_, _, err := tw(t, nil, "serve", "-c", writeConfig(t, "addr: 127.0.0.1:0\nstreams: {objects: memory}\ndatabase: sqlite:"+path+"\n"+c.yaml))
		if err == nil {
			t.Errorf("%s: no error", c.yaml)
			continue
		}
		wantConfigError(t, err, c.want)
	}
	// Without a database, errors are found as far as possible.
	for yaml, want := range map[string]string{
		"queries: [{name: q, from: cards, guard: public, policy: 'row.level >'}]":                    `queries[0] "q": policy: line 1, column 12: Syntax error`,
		"queries: [{name: q, from: cards, guard: public, policy: row.flag}]":                         "",
		"queries: [{name: q, from: cards, visible: a, guard: publik}]":                               `queries[0] "q": guard: line 1`,
		"entities: [{name: card, from: cards, policy: user.id == row.owner}]":                        `entities[0] "card": policy: line 1, column 1: undeclared reference to 'user'`,
		"entities: [{name: card, from: cards, hide: [x], policy: row.public || row.a == actor.id }]": "",
	} {
		_, _, err := tw(t, nil, "serve", "--print-config", "-c", writeConfig(t, "database: sqlite:"+path+"\n"+yaml))
		switch {
		case want != "":
			wantConfigError(t, err, want)
		case err != nil:
			t.Errorf("%s: %v", yaml, err)
		}
	}
	for yaml, want := range map[string]string{"entities: [{name: card, from: cards}]": "entities needs database", "queries: [{name: q, from: cards, guard: public}]": "queries needs database"} {
		_, _, err := tw(t, nil, "serve", "--print-config", "-c", writeConfig(t, yaml))
		wantConfigError(t, err, want)
	}
}

// watcher keeps the ops of a live query.
type watcher struct {
	t *testing.T
	q *client.LiveQuery

	mu  sync.Mutex // guards below
	ops []client.Op
}

func watch(t *testing.T, s *running, query, subject string, claims map[string]any) *watcher {
	t.Helper()
	f := &watcher{t: t}
	q, err := connect(t, s.url, token(t, subject, claims)).Query(query, nil, client.QueryOptions{OnChange: func(r client.Result) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.ops = append(f.ops, r.Ops...)
	}})
	if err != nil {
		t.Fatal(err)
	}
	f.q = q
	return f
}

func (f *watcher) rows() string {
	var b strings.Builder
	for _, r := range f.q.Rows() {
		b.Write(r)
	}
	return b.String()
}

// wants waits for the rows.
func (f *watcher) wants(rows ...string) {
	f.t.Helper()
	want := strings.Join(rows, "")
	defer func() {
		if f.t.Failed() {
			f.t.Logf("the rows are %s, want %s", f.rows(), want)
		}
	}()
	testenv.Eventually(f.t, "the rows "+want, func() bool { return f.q.Live() && f.rows() == want })
}

// wantsDelete waits for the delete of a row.
func (f *watcher) wantsDelete(key string) {
	f.t.Helper()
	testenv.Eventually(f.t, "the delete of row "+key, func() bool { // the callback follows the change of the rows
		f.mu.Lock()
		defer f.mu.Unlock()
		return slices.ContainsFunc(f.ops, func(o client.Op) bool { return o.Row == nil && string(o.Key) == key })
	})
}

func metric(t *testing.T, s *running, name string) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer backend-key-0123456789")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`(?m)^` + name + ` (\d+)$`).FindSubmatch(body)
	if m == nil {
		t.Fatalf("no %s in %s", name, body)
	}
	n, _ := strconv.Atoi(string(m[1]))
	return n
}

// Shows S04.
func TestPolicyGivesEachActorItsOwnRows(t *testing.T) {
	t.Parallel()
	path, sql := sqliteFile(t, cardsDDL)
	s := serve(t, openConfig+`
streams: {objects: memory}
database: sqlite:`+path+`
queries:
  - name: mine
    from: cards
    order: title
    columns: [title]
    policy: row.org == actor.claims.org && (row.owner == actor.id || row.level <= 3)
    guard: public
`, nil)
	red := map[string]any{"org": "red"}
	ann, bob, cid, eve := watch(t, s, "mine", "ann", red), watch(t, s, "mine", "bob", red), watch(t, s, "mine", "cid", map[string]any{"org": "blue"}), watch(t, s, "mine", "eve", nil)
	const one, two, three = `{"id":1,"title":"a"}`, `{"id":2,"title":"b"}`, `{"id":3,"title":"c"}`
	ann.wants(one)
	bob.wants(one, two) // without the row whose owner and level are NULL
	cid.wants(three)
	eve.wants()
	sql(`UPDATE cards SET level = 9 WHERE id = 1`) // hides the row from bob; its owner still sees it
	bob.wants(two)
	bob.wantsDelete("1")
	ann.wants(one)
	sql(`UPDATE cards SET org = 'blue', level = 2 WHERE id = 1`)
	ann.wants()
	ann.wantsDelete("1")
	cid.wants(one, three)
	sql(`UPDATE cards SET owner = 'ann' WHERE id = 4`)
	ann.wants(`{"id":4,"title":"d"}`)
	if metric(t, s, "tidewire_live_denied_total") == 0 || metric(t, s, "tidewire_live_policy_errors_total") != 0 {
		t.Error("denials are not counted as such")
	}
}

// Shows S05.
func TestPolicyThatCannotDecideIsNoDenial(t *testing.T) {
	t.Parallel()
	path, sql := sqliteFile(t, cardsDDL)
	s := serve(t, openConfig+`
streams: {objects: memory}
database: sqlite:`+path+`
queries: [{name: q, from: cards, columns: [title], policy: 10 / row.level > 2, guard: public}]
`, nil)
	ann := watch(t, s, "q", "ann", nil)
	ann.wants(`{"id":1,"title":"a"}`, `{"id":3,"title":"c"}`)
	sql(`UPDATE cards SET level = 0, title = 'x' WHERE id IN (1, 2)`)
	sql(`UPDATE cards SET level = 9 WHERE id = 3`)
	ann.wants(`{"id":1,"title":"a"}`) // as before: rows that were shown are still shown, and others hidden
	if metric(t, s, "tidewire_live_policy_errors_total") == 0 || !strings.Contains(s.stderr.String(), "row policy evaluation failed") {
		t.Error("the failure is neither counted nor logged")
	}
	sql(`UPDATE cards SET level = 2 WHERE id IN (1, 2)`)
	ann.wants(`{"id":1,"title":"x"}`, `{"id":2,"title":"x"}`)
}

// Shows S04.
func TestAQueryShowsNoMoreThanItsEntity(t *testing.T) {
	t.Parallel()
	path, sql := sqliteFile(t, cardsDDL)
	s := serve(t, openConfig+`
streams: {objects: memory}
database: sqlite:`+path+`
entities:
  - name: card
    from: cards
    visible: org = $actor.org
    policy: row.owner != "bob"
    hide: [secret, price, extra, level, owner, org]
  - {name: title, from: cards, columns: [title]}
queries:
  - {name: all, entity: card, guard: public}
  - {name: bold, entity: card, where: TRUE OR TRUE, visible: TRUE OR id > 0, policy: 'true || true', guard: public}
  - {name: own, entity: card, where: id > 0 OR id < 0, visible: owner = $actor.id OR owner = 'cid', policy: row.title != "a", guard: public}
  - {name: hidden, entity: card, where: secret = 's3', order: secret DESC, columns: [title], guard: public}
  - {name: titles, entity: title, where: id < 3, guard: public}
`, nil)
	red, blue := map[string]any{"org": "red"}, map[string]any{"org": "blue"}
	const one, three = `{"id":1,"title":"a"}`, `{"id":3,"title":"c"}`
	for query, rows := range map[string][2]string{
		"all":    {one, three},
		"bold":   {one, three},
		"own":    {"", three},
		"hidden": {"", three},
		"titles": {one + `{"id":2,"title":"b"}`, one + `{"id":2,"title":"b"}`},
	} {
		watch(t, s, query, "ann", red).wants(rows[0])
		watch(t, s, query, "cid", blue).wants(rows[1])
	}
	ann, cid := watch(t, s, "all", "ann", red), watch(t, s, "all", "cid", blue)
	ann.wants(one)
	cid.wants(three)
	sql(`UPDATE cards SET org = 'blue' WHERE id = 1; UPDATE cards SET owner = 'bob' WHERE id = 3`)
	ann.wants()
	ann.wantsDelete("1")
	cid.wants(one)
	cid.wantsDelete("3")
	// A backend that names no actor sees the rows that an actor without an id may see.
	out, stderr, err := tw(t, nil, "query", "all", "--once", "--key", "backend-key-0123456789", "--url", s.url)
	if err != nil || out != "" {
		t.Errorf("printed %s: %v %s", out, err, stderr)
	}
}
