package integration_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	goclient "github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

// filterOrders serves the table orders as a list and as a total, and returns a client.
func filterOrders(t *testing.T, db *app.Database, columns ...string) *goclient.Client {
	node := app.Start(t, tidewire.Options{Database: db.Open(app.OpenOptions{})}, func(n *tidewire.Node) error {
		list := query.Definition{Name: "orders", Order: "id", Filter: columns}
		total := query.Definition{Name: "total", Values: map[string]string{"id": "count(*)"}, Filter: columns}
		return errors.Join(
			n.Entity(tidewire.Entity{Name: "order", From: "orders"}),
			n.Query(tidewire.Query{Definition: list, Entity: "order", Guard: tidewire.Public}),
			n.Query(tidewire.Query{Definition: total, Entity: "order", Guard: tidewire.Public}),
		)
	})
	return app.Connect(t, goclient.Options{URL: node.URL})
}

// filtered is a live query of [filterOrders].
type filtered struct {
	*goclient.LiveQuery
	t       *testing.T
	input   string
	refusal atomic.Value
}

func openFiltered(t *testing.T, c *goclient.Client, name, input string) *filtered {
	t.Helper()
	f := &filtered{t: t, input: input}
	var err error
	f.LiveQuery, err = c.Query(name, json.RawMessage(input), goclient.QueryOptions{
		OnRefused: func(err *wire.Error) { f.refusal.Store(err.Error()) },
	})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// want waits until the rows have these values in their column id.
func (f *filtered) want(ids string) {
	f.t.Helper()
	var got []string
	for end := time.Now().Add(testenv.Patience / 20); time.Now().Before(end) && f.refusal.Load() == nil; time.Sleep(time.Millisecond) {
		got = nil
		for _, raw := range f.Rows() {
			var r struct{ ID int }
			if err := json.Unmarshal(raw, &r); err != nil {
				f.t.Fatal(err)
			}
			got = append(got, fmt.Sprint(r.ID))
		}
		if strings.Join(got, " ") == ids {
			return
		}
	}
	f.t.Fatalf("%s has the rows %v and the error %v, want %s", f.input, got, f.refusal.Load(), ids)
}

// A user types 10, 10. and 10.0 into a filter, and the page keeps the earlier queries open. Each
// must be live, whether they open together or one after the other, and whichever closes first.
func TestEachSpellingOfAnInputIsLive(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		db.Exec("CREATE TABLE orders (id integer PRIMARY KEY, amount numeric); INSERT INTO orders VALUES (1, 9), (2, 11)")
		c := filterOrders(t, db, "amount")
		var lists, totals []*filtered
		for _, filter := range []string{`{"gte":"10"}`, `{"gte":"10."}`, `{"gte":"10.0"}`, `{"gte":10}`, `{"gte":"10","notIn":[]}`} {
			input := `{"filter":{"amount":` + filter + `}}`
			lists = append(lists, openFiltered(t, c, "orders", input))
			totals = append(totals, openFiltered(t, c, "total", input))
		}
		for i := range lists {
			lists[i].want("2")
			totals[i].want("1")
		}
		openFiltered(t, c, "orders", `{}`).want("1 2")
		unfiltered := openFiltered(t, c, "orders", `{"filter":{"amount":{}}}`)
		unfiltered.want("1 2")

		lists[0].Close()
		db.Exec("INSERT INTO orders VALUES (3, 12)")
		for _, list := range lists[1:] {
			list.want("2 3")
		}
		for _, total := range totals {
			total.want("2")
		}
		unfiltered.want("1 2 3")
	})
}

// A filter selects 2 March by two instants. The list and its total must have that day's rows in
// each form in which applications store times in SQLite, and follow their changes.
func TestFilterComparesInstantsOnSQLite(t *testing.T) {
	t.Parallel()
	forms := map[string]func(time.Time) any{
		"sql":   func(at time.Time) any { return at.Format("'2006-01-02 15:04:05'") },
		"iso":   func(at time.Time) any { return at.Format("'2006-01-02T15:04:05.000Z'") },
		"short": func(at time.Time) any { return at.Format("'2006-01-02T15:04:05Z'") },
		"offset": func(at time.Time) any {
			return at.In(time.FixedZone("", -5*3600)).Format("'2006-01-02T15:04:05.000-07:00'")
		},
		"millis":  func(at time.Time) any { return at.UnixMilli() },
		"drizzle": func(at time.Time) any { return at.Format("'2006-01-02 15:04:05'") },
	}
	db := app.NewDatabase(t, app.SQLite)
	db.Exec(`CREATE TABLE orders (id integer PRIMARY KEY, sql DATETIME DEFAULT CURRENT_TIMESTAMP, iso TIMESTAMP, short DATETIME,
		"offset" DATETIME, millis DATETIME DEFAULT CURRENT_TIMESTAMP, drizzle text DEFAULT (current_timestamp), note text)`)
	day := time.Date(2027, 3, 2, 0, 0, 0, 0, time.UTC)
	store := func(id int, at time.Time) {
		db.Exec(fmt.Sprintf("INSERT OR IGNORE INTO orders (id, note) VALUES (%d, 'note')", id))
		for column, form := range forms {
			db.Exec(fmt.Sprintf("UPDATE orders SET %q = %v WHERE id = %d", column, form(at), id))
		}
	}
	for id, since := range []time.Duration{-time.Second, 0, 12 * time.Hour, 24*time.Hour - time.Second, 24 * time.Hour, 36 * time.Hour} {
		store(id, day.Add(since))
	}
	columns := []string{"note"}
	for column := range forms {
		columns = append(columns, column)
	}
	c := filterOrders(t, db, columns...)
	open := func(name, column, tests string) *filtered {
		return openFiltered(t, c, name, fmt.Sprintf(`{"filter":{%q:%s}}`, column, tests))
	}

	const ofDay = `{"gte":"2027-03-02T00:00:00.000Z","lt":"2027-03-03T00:00:00.000Z"}`
	var lists, totals []*filtered
	for column := range forms {
		for tests, ids := range map[string]string{
			`{"gt":"2027-03-02T00:00:00Z","lte":"2027-03-03T01:00:00+01:00"}`: "2 3 4",
			`{"gte":"2027-03-02T00:00:00.001Z","lt":"9999-12-31T23:59:59Z"}`:  "2 3 4 5",
			`{"gt":"0001-01-01T00:00:00Z","lte":"2027-03-02T00:00:00.999Z"}`:  "0 1",
			`"2027-03-02T12:00:00.000Z"`:                                      "2",
			`{"in":["2027-03-02T13:00:00+01:00","2027-03-03"]}`:               "2 4",
			`{"notIn":["2027-03-02T12:00:00Z"]}`:                              "0 1 3 4 5",
			`{"gte":"2027-03-02 12:00:00","lte":"2027-03-03"}`:                "2 3 4",
			`{"not":"2027-03-02T12:00:00.000Z"}`:                              "0 1 3 4 5",
		} {
			list := open("orders", column, tests)
			list.want(ids)
			list.Close()
		}
		lists = append(lists, open("orders", column, ofDay))
		totals = append(totals, open("total", column, ofDay))
	}
	for i := range lists {
		lists[i].want("1 2 3")
		totals[i].want("3")
	}

	// Other operands and other columns are compared as they are.
	open("orders", "millis", fmt.Sprintf(`{"lt":%d}`, day.UnixMilli())).want("0")
	open("orders", "note", `{"not":"2027-03-02T12:00:00.000Z"}`).want("0 1 2 3 4 5")

	store(2, day.Add(-time.Hour))
	store(5, day.Add(time.Hour))
	store(6, day.Add(2*time.Hour))
	for i := range lists {
		lists[i].want("1 3 5 6")
		totals[i].want("4")
	}
}
