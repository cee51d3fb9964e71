package dbschema_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

type database struct{ feed.Database }

type wrapper struct{ feed.Database }

func (w wrapper) Unwrap() feed.Database { return w.Database }

func TestAnswersLastAsLongAsTheirContext(t *testing.T) {
	db, other := &database{}, &database{}
	a, b, c := row.Name{Table: "a"}, row.Name{Table: "b"}, row.Name{Table: "c"}
	first := dbschema.Begin(t.Context(), db, []row.Name{a, b})
	second := dbschema.Begin(first, db, []row.Name{a, b})
	reads := 0
	for _, step := range []struct {
		what  string
		ctx   context.Context
		db    feed.Database
		table row.Name
		fails bool
		want  string
	}{
		{"no description", t.Context(), db, a, false, "read 1 of 1 tables"},
		{"no description again", t.Context(), db, a, false, "read 2 of 1 tables"},
		{"a failure", first, db, a, true, ""},
		{"after the failure", first, db, a, false, "read 4 of 2 tables"},
		{"another expected table", first, db, b, false, "read 4 of 2 tables"},
		{"a wrapper", first, wrapper{db}, b, false, "read 4 of 2 tables"},
		{"an unexpected table", first, db, c, false, "read 5 of 1 tables"},
		{"the unexpected table again", first, db, c, false, "read 5 of 1 tables"},
		{"another database", first, other, a, false, "read 6 of 1 tables"},
		{"a later description", second, db, a, false, "read 7 of 2 tables"},
	} {
		got, err := dbschema.OfTable(step.ctx, dbschema.In(step.ctx, step.db), "topic", step.table, func(tables []row.Name) (map[row.Name]string, error) {
			reads++
			if step.fails {
				return nil, errors.New("away")
			}
			answers := map[row.Name]string{}
			for _, table := range tables {
				answers[table] = fmt.Sprintf("read %d of %d tables", reads, len(tables))
			}
			return answers, nil
		})
		if got != step.want || (err != nil) != step.fails {
			t.Errorf("%s: OfTable = %q, %v, want %q", step.what, got, err, step.want)
		}
	}
}
