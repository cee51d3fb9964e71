package write

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// examineTogether is [audience.examineIn] with one statement for many subjects. Without its input,
// a subquery may have to scan its table, which must not happen once for each row of a list.
func (a *audience) examineTogether(ctx context.Context, w witness, subjects []*subject, run admitter) error {
	key := w.table.Key[0]
	keyColumn := w.table.Columns[key]
	var keys []json.RawMessage
	byKey := map[cell]*subject{}
	for _, s := range subjects {
		if a.couldAdd(w.view, s) {
			value := fieldsOf(json.RawMessage(s.key)).value(plans.KeyParam + "0")
			keys = append(keys, value)
			byKey[cellOf(keyColumn.Name, value)] = s
		}
	}
	statements := a.admissionsOfKeys(w.view, keys)
	if len(statements) == 0 {
		return nil
	}
	results, err := run(ctx, w.view, statements)
	if err != nil {
		return err
	}
	for _, result := range results {
		for _, r := range result.Rows {
			if s := byKey[cellOf(keyColumn.Name, row.AppendJSON(nil, keyColumn.Type, r[key]))]; s != nil {
				a.addWitnesses(ctx, trial{subject: s}, w, []row.Row{r})
			}
		}
	}
	return nil
}

func (a *audience) admissionsOfKeys(v *view, keys []json.RawMessage) (statements []sqltx.Statement) {
	for some := range slices.Chunk(keys, plans.MaxKeys) {
		input, _ := json.Marshal(map[string]any{plans.KeysParam: some}) // The keys are valid JSON.
		b, err := v.bind(input, a.attributes())
		if half := len(some) / 2; err != nil && half > 0 { // One key may be too long for an input.
			statements = slices.Concat(statements, a.admissionsOfKeys(v, some[:half]), a.admissionsOfKeys(v, some[half:]))
		}
		if err != nil {
			continue
		}
		sql := atTime(b, a.at).SQL(query.Read{Limit: plans.MaxKeys})
		statements = append(statements, v.statement(feed.Select{Table: v.table, SQL: sql.SQL, Args: sql.Args}))
	}
	return statements
}
