package main

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// slowFunction claims to be immutable, because live queries reject volatile functions.
const slowFunction = `CREATE FUNCTION slowly(n integer) RETURNS integer IMMUTABLE LANGUAGE plpgsql
	AS 'BEGIN PERFORM pg_sleep(0.1); RETURN n; END'`

// readStorm measures the progress of more first reads than the database can serve in time. Each
// connection to the database can serve ten a second.
func readStorm(ctx context.Context, _ []target) error {
	db, err := startPostgresStore(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	clients := cmp.Or(*clientCount, 2000)
	const samples = 4
	step := lengthOr(40*time.Second) / samples
	printHeading(fmt.Sprintf("%d first reads of 100 ms each", clients), "server | seconds | served | a second | retries")
	defer fmt.Println()
	return eachTrial(ctx, db, setup{config: configOf("storm"), prepare: []statement{sqlOf(slowFunction)}}, func(t *trial) error {
		a := &audience{server: t.server}
		defer a.close()
		start := time.Now()
		err := a.connect(ctx, clients, func(user int) subscription { return subscription{query: "slow", user: user, project: user} })
		if err != nil {
			return err
		}
		for i := range samples {
			due := start.Add(time.Duration(i+1) * step)
			if err := a.until(ctx, "the next sample", func() bool { return time.Now().After(due) }); err != nil {
				return err
			}
			elapsed, served := time.Since(start).Seconds(), a.served.Load()
			fmt.Printf("| %s | %.0f | %d | %.1f | %d |\n", t.name, elapsed, served, float64(served)/elapsed, a.retries.Load())
		}
		return nil
	})
}
