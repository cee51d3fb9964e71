package cli

import (
	"encoding/json"
	"testing"

	"github.com/tidewire/tidewire/client"
)

func TestPagerFollowsAFilterAndASort(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, `CREATE TABLE cards (id integer PRIMARY KEY, pos integer NOT NULL);
		WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20) INSERT INTO cards SELECT i, i % 3 FROM n`)
	s := serve(t, openConfig+"streams: {objects: memory}\ndatabase: sqlite:"+path+`
entities: [{name: card, from: cards}]
queries: [{name: cards, entity: card, filter: [id], sort: [pos], page: {size: 2, max: 4}, guard: public}]
`, nil)
	// The order is 2 5 8 11, 1 4 7 10, 3 6 9 12.
	input := json.RawMessage(`{"filter": {"id": {"lte": 12}}, "sort": ["-pos"]}`)
	opts := client.PagerOptions{Around: json.RawMessage(`{"id": 3, "pos": 0}`)}
	p, err := connect(t, s.url, token(t, "ann", nil)).Paginate("cards", input, opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	want := func(text string) {
		t.Helper()
		if _, got := windowOf(t, p); got != text {
			t.Fatalf("window = %s, want %s", got, text)
		}
	}
	want("< 10 3 >")
	p.JumpToStart()
	want("2 5 >")
	p.LoadMore()
	want("2 5 8 11 >")
	p.LoadMore()
	want("< 8 11 1 4 >")
	p.JumpToEnd()
	want("< 9 12")
	if err := p.JumpTo(json.RawMessage(`{"id": 7, "pos": 1}`)); err != nil {
		t.Fatal(err)
	}
	want("< 4 7 >")
}
