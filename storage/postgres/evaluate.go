package postgres

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/feed"
)

// evaluateSettings has those settings of a read that affect how values are parsed and compared, as
// one statement. No plan depends on the arguments, so each is made once.
const evaluateSettings = `SELECT set_config('jit', 'off', true), set_config('array_nulls', 'on', true), set_config('DateStyle', 'ISO', true),
	set_config('standard_conforming_strings', 'on', true), set_config('plan_cache_mode', 'force_generic_plan', true),
	CASE WHEN $2 THEN set_config('TimeZone', 'UTC', true) END,
	CASE WHEN $1 <> '' THEN set_config('search_path', concat_ws(',', nullif(current_setting('search_path'), ''), $1), true) END`

// Evaluate implements [feed.Evaluator], in one round trip.
func (d *Database) Evaluate(ctx context.Context, all []feed.Expression) ([][]int, error) {
	conn, err := d.forShortRead(ctx)
	if err != nil {
		return nil, fmt.Errorf("postgres: evaluate: %w", err)
	}
	defer conn.Release()
	d.mu.Lock()
	schemas := strings.Join(d.typeSchemas, ",")
	d.mu.Unlock()
	batch, added := d.ownBatch()
	for _, x := range append([]feed.Expression{{SQL: evaluateSettings, Args: []any{schemas, strconv.FormatBool(d.opts.TimestampsUTC)}}}, all...) {
		args, err := encode(x.Args)
		if err != nil {
			return nil, err
		}
		// Preparing happens before the settings apply, so it is only for text that means the same
		// without them. If it fails, the batch reports the error at the right place.
		if !d.pooled && schemas == "" && !strings.Contains(x.SQL, `\`) {
			if prepared, err := conn.Prepare(ctx, x.SQL, x.SQL); err == nil {
				batch.ExecPrepared(prepared.Name, args, nil, nil)
				continue
			}
		}
		batch.ExecParams(x.SQL, args, nil, nil, nil)
	}
	out, err := readIntegers(conn.PgConn().ExecBatch(ctx, batch), added+1)
	if err != nil {
		err = fmt.Errorf("postgres: evaluate: %w", err)
	}
	return out, err
}

// readIntegers returns the complete results of a batch, except those of the settings.
func readIntegers(batch *pgconn.MultiResultReader, settings int) (out [][]int, err error) {
	results, err := batch.ReadAll()
	for _, result := range results[min(settings, len(results)):] {
		if result.Err != nil {
			return out, result.Err
		}
		numbers := make([]int, len(result.Rows))
		for i, r := range result.Rows {
			n, err := strconv.Atoi(string(r[0]))
			if err != nil {
				return out, err
			}
			numbers[i] = n
		}
		out = append(out, numbers)
	}
	return out, err
}
