package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// withChat serves 100 messages. Those from 41 to 70 are so large that at most seven fit into a
// result, and the 12th has a title that fits into no cursor.
func withChat(t *testing.T, test func(t *testing.T, open func(query string, input any, opts client.PagerOptions) *client.Pager, sql func(string))) {
	t.Parallel()
	path, sql := sqliteFile(t, `CREATE TABLE people (id integer PRIMARY KEY, name text);
		CREATE TABLE messages (id integer PRIMARY KEY, title text, body text, author integer REFERENCES people);
		WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100) INSERT INTO people SELECT i, printf('%03d', i) FROM n;
		INSERT INTO messages SELECT id, name || iif(id = 12, hex(zeroblob(9000)), ''), iif(id BETWEEN 41 AND 70, hex(zeroblob(70000)), ''), id FROM people`)
	s := serve(t, openConfig+"streams: {objects: memory}\ndatabase: sqlite:"+path+`
limits: {result_bytes: 1048576}
entities: [{name: message, from: messages}, {name: person, from: people}]
queries:
  - {name: chat, entity: message, page: {size: 4, max: 16}, guard: public}
  - {name: titles, entity: message, columns: [title], order: title, page: {size: 11, max: 22}, guard: public}
  - {name: authors, entity: message, columns: [id], include: {by: {one: person, by: author}}, order: by.name, page: {size: 8, max: 8}, guard: public}
`, nil)
	c := connect(t, s.url, token(t, "ann", nil))
	test(t, func(query string, input any, opts client.PagerOptions) *client.Pager {
		p, err := c.Paginate(query, input, opts)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Close)
		return p
	}, sql)
}

// windowOf waits for a pager's window, and returns its ids. < and > say where more rows are.
func windowOf(t *testing.T, p *client.Pager) (ids []int, text string) {
	t.Helper()
	var page client.Page
	testenv.Eventually(t, "the window", func() bool {
		page = p.Page()
		return page.Live && !page.Loading
	})
	for _, raw := range page.Rows {
		var r struct{ ID int }
		_ = json.Unmarshal(raw, &r)
		ids = append(ids, r.ID)
	}
	text = strings.Trim(fmt.Sprint(ids), "[]")
	if page.HasPrevious {
		text = "< " + text
	}
	if page.HasMore {
		text += " >"
	}
	return ids, text
}

func TestEveryRowIsReachable(t *testing.T) {
	withChat(t, func(t *testing.T, open func(string, any, client.PagerOptions) *client.Pager, _ func(string)) {
		for _, query := range []string{"chat", "titles", "authors"} {
			p := open(query, nil, client.PagerOptions{OnRefused: func(why *wire.Error) { t.Errorf("%s: %v", query, why) }})
			for _, direction := range []struct {
				load func()
				sign string
			}{{p.LoadMore, ">"}, {p.LoadPrevious, "<"}} {
				seen := map[int]bool{}
				for range 100 {
					ids, text := windowOf(t, p)
					for _, id := range ids {
						seen[id] = true
					}
					if !strings.Contains(text, direction.sign) {
						break
					}
					direction.load()
				}
				if len(seen) != 100 {
					t.Errorf("%s %s showed %d rows, want 100", query, direction.sign, len(seen))
				}
			}
		}
	})
}

func TestPagerJumps(t *testing.T) {
	withChat(t, func(t *testing.T, open func(string, any, client.PagerOptions) *client.Pager, sql func(string)) {
		p := open("chat", nil, client.PagerOptions{Around: json.RawMessage(`{"id":20}`)})
		want := func(p *client.Pager, text string) {
			t.Helper()
			testenv.Eventually(t, "the window "+text, func() bool {
				_, got := windowOf(t, p)
				return got == text
			})
		}
		jumpTo := func(row string) {
			if err := p.JumpTo(json.RawMessage(row)); err != nil {
				t.Fatal(err)
			}
		}
		want(p, "< 18 19 20 21 >")
		p.JumpToEnd()
		want(p, "< 97 98 99 100")
		sql("INSERT INTO messages (id) VALUES (101); DELETE FROM messages WHERE id = 30")
		want(p, "< 98 99 100 101")
		jumpTo(`{"id":30,"body":"` + strings.Repeat("x", 20_000) + `"}`)
		want(p, "< 27 28 29 31 >")
		p.LoadPrevious()
		want(p, "< 23 24 25 26 27 28 29 31 >")
		jumpTo(`{"id":2}`)
		want(p, "1 2 3 4 >")
		p.JumpToEnd()
		p.JumpToStart()
		want(p, "1 2 3 4 >")
		want(open("chat", map[string]any{"from": map[string]int{"id": 9}, "reverse": true}, client.PagerOptions{}), "< 6 7 8 9 >")
		if err := p.JumpTo(json.RawMessage(`7`)); err == nil {
			t.Error("JumpTo(7) succeeded")
		}
	})
}

func TestRefusalEndsTheLoading(t *testing.T) {
	withChat(t, func(t *testing.T, open func(string, any, client.PagerOptions) *client.Pager, _ func(string)) {
		refusals := make(chan *wire.Error, 1)
		p := open("chat", nil, client.PagerOptions{OnRefused: func(why *wire.Error) { refusals <- why }})
		windowOf(t, p)
		if err := p.JumpTo(json.RawMessage(`{"title":"no key"}`)); err != nil {
			t.Fatal(err)
		}
		if why := <-refusals; why.Code != wire.CodeInputInvalid {
			t.Errorf("refused with %v", why)
		}
		if _, text := windowOf(t, p); text != "1 2 3 4 >" {
			t.Errorf("the window is %s", text)
		}
	})
}
