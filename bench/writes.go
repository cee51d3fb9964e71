package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// slack is how many times its target a figure may be on a machine that does other work too. Beyond
// that the run fails.
const slack = 10

// writes is what a mutation costs beside the application's own transaction, and how long after its
// answer a client knows that its lists have it.
func writes(ctx context.Context, _ []target) error {
	if err := buildServer(ctx); err != nil {
		return err
	}
	d, err := startPostgres(ctx)
	if err != nil {
		return err
	}
	defer d.stop()
	fmt.Print("## Writes\n\n| what | ms | target | |\n|---|---|---|---|\n")
	return errors.Join(keysPostgres(ctx, d), keysSQLite(ctx), reached(ctx, d))
}

// check prints a figure beside its target.
func check(what string, ms, target float64) error {
	verdict := "met"
	if ms > target {
		verdict = "**missed**"
	}
	fmt.Printf("| %s | %.2f | %g | %s |\n", what, ms, target, verdict)
	if ms > slack*target {
		return fmt.Errorf("%s: %.2f ms, and %g ms are wanted", what, ms, target)
	}
	return nil
}

type bump struct{ ID int }

// added is by how much the second function takes longer, in ms. They take turns.
func added(plain, keyed func(i int) error) (float64, error) {
	var took [2][]float64
	for i := range 2000 {
		for which, f := range []func(int) error{plain, keyed} {
			begin := time.Now()
			if err := f(i); err != nil {
				return 0, err
			}
			took[which] = append(took[which], float64(time.Since(begin).Nanoseconds())/1e6)
		}
	}
	return at(took[1], 0.5) - at(took[0], 0.5), nil
}

func at(values []float64, share float64) float64 {
	slices.Sort(values)
	return values[int(float64(len(values))*share)]
}

func call(i int) *mutation.Call {
	return &mutation.Call{Name: "bump", Key: fmt.Sprint(i), Actor: mutation.Actor{ID: "ann"}, Input: fmt.Appendf(nil, `{"ID":%d}`, i%100)}
}

func keysPostgres(ctx context.Context, d *database) error {
	if err := d.exec(ctx, `CREATE TABLE counts (id int PRIMARY KEY, n int); INSERT INTO counts SELECT i, 0 FROM generate_series(0, 99) i`); err != nil {
		return err
	}
	pool, err := pgxpool.New(ctx, d.url)
	if err != nil {
		return err
	}
	defer pool.Close()
	up := func(ctx context.Context, tx pgx.Tx, id int) error {
		_, err := tx.Exec(ctx, `UPDATE counts SET n = n + 1 WHERE id = $1`, id)
		return err
	}
	m := postgres.Mutate(pool, func(ctx context.Context, tx pgx.Tx, _ *mutation.Call, in bump) (any, error) {
		return nil, up(ctx, tx, in.ID)
	})
	ms, err := added(
		func(i int) error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return up(ctx, tx, i%100) })
		},
		func(i int) error {
			_, err := m.Do(ctx, call(i), time.Hour)
			return err
		})
	if err != nil {
		return err
	}
	return check("key and answer, PostgreSQL", ms, 0.1)
}

func keysSQLite(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "writes")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	db, err := sqlite.OpenDatabase(filepath.Join(dir, "app.db"), sqlite.DatabaseOptions{})
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	err = db.Write(ctx, func(tx *sqlite.Tx) error {
		_, err := tx.Exec(`CREATE TABLE counts (id INTEGER PRIMARY KEY, n INT);
			WITH RECURSIVE i(id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM i WHERE id < 99) INSERT INTO counts SELECT id, 0 FROM i`)
		return err
	})
	if err != nil {
		return err
	}
	up := func(tx *sqlite.Tx, id int) error {
		_, err := tx.Exec(`UPDATE counts SET n = n + 1 WHERE id = ?`, id)
		return err
	}
	m := sqlite.Mutate(db, func(_ context.Context, tx *sqlite.Tx, _ *mutation.Call, in bump) (any, error) {
		return nil, up(tx, in.ID)
	})
	ms, err := added(
		func(i int) error { return db.Write(ctx, func(tx *sqlite.Tx) error { return up(tx, i%100) }) },
		func(i int) error {
			_, err := m.Do(ctx, call(i), time.Hour)
			return err
		})
	if err != nil {
		return err
	}
	return check("key and answer, SQLite", ms, 0.3)
}

// reached asks while others write 1,000 transactions a second.
func reached(ctx context.Context, d *database) error {
	if err := d.exec(ctx, `CREATE TABLE w (id bigint PRIMARY KEY, tenant int, body text); ALTER TABLE w REPLICA IDENTITY FULL; CREATE INDEX ON w (tenant, id)`); err != nil {
		return err
	}
	return each(ctx, []target{liveServer(d.url, []query.Definition{tail}, ofTenant)}, func(s *server) error {
		ctx, stop := context.WithCancel(ctx)
		c, err := client.New(client.Options{URL: s.url})
		if err != nil {
			stop()
			return err
		}
		ended := make(chan error, 1)
		go func() { ended <- c.Run(ctx) }()
		defer func() {
			stop()
			<-ended
		}()
		if _, err := c.Query("tail", map[string]int{"tenant": 1}, client.QueryOptions{}); err != nil {
			return err
		}
		if err := c.Reach(ctx); err != nil {
			return err
		}
		written := make(chan error, 1)
		go func() {
			_, _, err := d.write(ctx, 5000, 1000)
			written <- err
		}()
		var took []float64
		for {
			select {
			case err := <-written:
				return errors.Join(err, check("answer to reached, half of them", at(took, 0.5), 5), check("answer to reached, 99 %", at(took, 0.99), 100))
			default:
				begin := time.Now()
				if err := c.Reach(ctx); err != nil {
					return err
				}
				took = append(took, float64(time.Since(begin).Nanoseconds())/1e6)
			}
		}
	})
}
