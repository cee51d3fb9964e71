package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

const expenses = 1_000_000

// totals measures writes to a table whose rows all take part in the total of ten viewers.
func totals(ctx context.Context, _ []target) error {
	db, err := startPostgresStore(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	clients := cmp.Or(*clientCount, 10)
	printHeading(fmt.Sprintf("A total of %d rows: %d viewers, %g writes a second", expenses, clients, *writeRate),
		"server | replica identity | write | "+sampleColumns)
	defer fmt.Println()
	for _, identity := range []string{"DEFAULT", "FULL"} {
		s := setup{config: configOf("totals"), prepare: []statement{
			sqlOf(`CREATE TABLE expense AS SELECT id, 0 AS project_id, id % 100 AS amount, '' AS note FROM generate_series(1, ` + fmt.Sprint(expenses) + `) id`),
			sqlOf(`ALTER TABLE expense ADD PRIMARY KEY (id), ALTER project_id SET NOT NULL, ALTER amount SET NOT NULL, REPLICA IDENTITY ` + identity),
			sqlOf(`CREATE INDEX ON expense (project_id)`),
			sqlOf(`VACUUM ANALYZE expense`),
			sqlOf(`INSERT INTO member SELECT id, 0 FROM person WHERE id < $1 ON CONFLICT DO NOTHING`, clients),
		}}
		err := eachTrial(ctx, db, s, func(t *trial) error { return t.writeExpenses(ctx, identity, clients) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) writeExpenses(ctx context.Context, identity string, clients int) error {
	a, err := t.server.view(ctx, clients, func(user int) subscription { return subscription{query: "total", user: user} })
	defer a.close()
	if err != nil {
		return err
	}
	lastID := expenses
	for _, w := range []struct {
		name string
		next func() statement
	}{
		{"insert", func() statement {
			lastID++
			return sqlOf(`INSERT INTO expense VALUES ($1, 0, 7, '')`, lastID)
		}},
		{"edit of the amount", func() statement {
			return sqlOf(`UPDATE expense SET amount = amount + 1 WHERE id = $1`, 1+rand.IntN(expenses))
		}},
		{"edit of another column", func() statement {
			return sqlOf(`UPDATE expense SET note = note || 'x' WHERE id = $1`, 1+rand.IntN(expenses))
		}},
	} {
		c, err := t.measure(ctx, identity+" "+w.name, func() (int, error) {
			n, err := paced(lengthOr(4*time.Second), func() error { return t.db.commit(ctx, w.next()) })
			if err != nil {
				return n, err
			}
			// A total has no stamp, so the measurement ends when the clients have the right one.
			total, err := t.db.query(ctx, `SELECT count(*) AS n, sum(amount) AS amount FROM expense`)
			if err != nil {
				return n, err
			}
			return n, a.verify(ctx, func(subscription) ([]record, error) { return total, nil })
		})
		if err != nil {
			return err
		}
		fmt.Printf("| %s | %s | %s | %s |\n", t.name, identity, w.name, c)
	}
	return nil
}
