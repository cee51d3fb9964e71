package cli

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// onBothDatabases runs a test with the start of a configuration, and a way to run SQL.
func onBothDatabases(t *testing.T, ddl string, test func(t *testing.T, config string, sql func(string))) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		if db.Kind == app.Postgres {
			owned := newAppDB(t, db.Source, ddl)
			test(t, owned.config(""), func(text string) { owned.sql(text) })
			return
		}
		db.Exec(ddl)
		test(t, openConfig+"streams: {objects: memory}\ndatabase: sqlite:"+db.Source+"\n", db.Exec)
	})
}

// Rows with positive ids stay in place, while others are inserted, moved and deleted between them.
func TestScrollingBothWaysHasNoGapOrDuplicate(t *testing.T) {
	total, most := testenv.Size(120, 10_000), testenv.Size(40, 1600)
	ddl := fmt.Sprintf(`CREATE TABLE posts (id integer PRIMARY KEY, score integer NOT NULL, secret text); CREATE INDEX by_score ON posts (score DESC, id);
		WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) INSERT INTO posts SELECT i, -i / 3, 's' FROM n`, total)
	onBothDatabases(t, ddl, func(t *testing.T, config string, sql func(string)) {
		config += "entities: [{name: post, from: posts, hide: [secret]}]\n"
		s := serve(t, config+fmt.Sprintf("queries: [{name: feed, entity: post, orders: {top: score DESC, new: id DESC}, page: {size: 5, max: %d}, guard: public}]", most), nil)
		stable := func(page client.Page) (ids []int) {
			for _, raw := range page.Rows {
				var r struct{ ID int }
				if _ = json.Unmarshal(raw, &r); r.ID > 0 {
					ids = append(ids, r.ID)
				}
			}
			return ids
		}
		pager, err := connect(t, s.url, token(t, "ann", nil)).Paginate("feed", nil, client.PagerOptions{OnChange: func(page client.Page) {
			if ids := stable(page); len(page.Rows) > most || !slices.IsSorted(ids) || len(ids) != ids[len(ids)-1]-ids[0]+1 {
				t.Errorf("window %v", ids)
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer pager.Close()
		r := testenv.Rand(t)
		for direction, load := range []func(){pager.LoadMore, pager.LoadPrevious} {
			seen := map[int]bool{}
			for deadline := time.Now().Add(2 * testenv.Patience); time.Now().Before(deadline); {
				testenv.Eventually(t, "the window", func() bool { return pager.Page().Live && !pager.Page().Loading })
				page := pager.Page()
				ids := stable(page)
				for _, id := range ids {
					seen[id] = true
				}
				if ![]bool{page.HasMore, page.HasPrevious}[direction] {
					break
				}
				load()
				sql(fmt.Sprintf("DELETE FROM posts WHERE id = -%d; INSERT INTO posts VALUES (-%d, -%d, '') ON CONFLICT (id) DO UPDATE SET score = excluded.score",
					1+r.IntN(4), 1+r.IntN(4), ids[len(ids)/2]/3+r.IntN(3)))
			}
			if len(seen) != total {
				t.Errorf("direction %d showed %d of %d rows", direction, len(seen), total)
			}
		}
		sql("INSERT INTO posts VALUES (-9, 9, '')")
		testenv.Eventually(t, "a new first row", func() bool { return string(pager.Page().Rows[0]) == `{"id":-9,"score":9}` })

		for input, want := range map[string]string{
			`{"order":"secret"}`: "order is one of new, top", `{"limit":1e9}`: "limit is a whole number", `{"from":"x"}`: "from is an object",
			`{"from":{"secret":"s","id":1}}`: "from needs a value for score", `{"from":{"score":{},"id":1}}`: "from.score", `{"from.id":1}`: "no parameter",
		} {
			if code, body := readQuery(t, s, "feed", input, `{}`); code/100 != 4 || !strings.Contains(body, want) {
				t.Errorf("%s: %d %s", input, code, body)
			}
		}
		hidden := writeConfig(t, config+"queries: [{name: feed, entity: post, orders: {a: id, b: secret}, page: {size: 5}, guard: public}]")
		if _, _, err := tw(t, nil, "types", "-c", hidden); err == nil || !strings.Contains(err.Error(), "secret is hidden") {
			t.Errorf("order by a hidden column: %v", err)
		}
	})
}
