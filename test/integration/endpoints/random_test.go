package endpoints_test

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// result returns the rows of a statement in a form that can be compared.
func (s *site) result(st statement) string {
	s.t.Helper()
	rows, err := s.db.SQL.Query(s.native(st).SQL, st.Params...)
	if err != nil && strings.Contains(err.Error(), "MariaDB doesn't yet support") {
		return "" // The generator seldom writes such a statement.
	}
	if err != nil {
		s.t.Fatalf("%s: %v", st.SQL, err)
	}
	defer func() { _ = rows.Close() }()
	var lines []string
	columns, err := rows.Columns()
	check(s.t, err)
	for rows.Next() {
		cells := make([]sql.NullString, len(columns))
		var targets []any
		for i := range cells {
			targets = append(targets, &cells[i])
		}
		check(s.t, rows.Scan(targets...))
		lines = append(lines, fmt.Sprint(cells))
	}
	check(s.t, rows.Err())
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// screen shows the result of a statement, and waits for its signal.
type screen struct {
	statement
	ticket, sid, shown string
}

// The application's own SQL is the oracle. Half of the new screens subscribe only after the writes,
// so that the ring has to signal them.
func TestEachChangedResultIsSignalled(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		seed := testenv.Seed(t)
		g := &generator{Rand: testenv.NewRand(seed, 0), kind: db.Kind, hasLateral: db.Kind == app.Postgres}
		if db.Kind == app.MySQL {
			g.hasLateral = !strings.Contains(db.Column("SELECT version()")[0], "MariaDB")
		}
		g.createTables(t, db)
		if db.Kind == app.Postgres { // It would take the tables for large, and compile each plan.
			db.Exec("ANALYZE " + strings.Join(generatedTables, ", "))
		}
		p := start(t, db, app.OpenOptions{}).connect(generatedTables...)

		screens := make([]screen, testenv.Size(60, 200))
		var changed, needless, kept int
		end := time.Now().Add(testenv.Convergence(t))
		for round := 0; round < testenv.Size(12, 100) || time.Now().Before(end); round++ {
			for i := range screens {
				if s := &screens[i]; s.sid == "" {
					// Needless signals decide which screens are renewed, but not what a screen
					// gets.
					own := *g
					own.Rand = testenv.NewRand(seed, uint64(1+round*len(screens)+i))
					s.statement = own.statement()
					answer := p.issue(s.statement)
					if len(answer.Timed) > 0 {
						t.Fatalf("%s is timed: %v", s.SQL, answer.Timed)
					}
					s.ticket, s.shown = answer.Ticket, p.result(s.statement)
					if own.IntN(2) == 0 {
						s.sid = p.subscribe(s.ticket, "")
					}
				}
			}
			var writes []string
			for range pick(g, 1, 1, 2, 3) {
				writes = append(writes, g.write())
			}
			db.Exec(strings.Join(writes, "; "))
			p.settle()
			for i := range screens {
				if s := &screens[i]; s.sid == "" {
					s.sid = p.subscribe(s.ticket, "")
				}
			}
			p.await(p.subscribe("none", ""))
			p.await(p.subscribe("none", ""))

			for i := range screens {
				s := &screens[i]
				now := p.result(s.statement)
				switch isSignalled := p.isSignalled(s.sid); {
				case now != s.shown && !isSignalled:
					t.Fatalf("no signal for %s %v\nafter %s\nbefore:\n%s\nnow:\n%s", s.SQL, s.Params, writes, s.shown, now)
				case now != s.shown:
					changed++
					s.sid = ""
				case isSignalled:
					needless++
					s.sid = ""
				case (round+i)%4 == 0: // Statements without a result would otherwise fill all screens.
					p.send(map[string]any{"type": "unsubscribe", "sid": s.sid})
					s.sid = ""
					fallthrough
				default:
					kept++
				}
			}
		}
		t.Logf("%d changed results, %d needless signals, %d without a signal", changed, needless, kept)
		if changed == 0 || kept < needless {
			t.Error("the statements change too seldom or are signalled too often to show anything")
		}
	})
}
