package rowguard

import (
	"context"
	"encoding/json"
	"path"

	"github.com/tidewire/tidewire/internal/db/owntable"
	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/internal/logs"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write"
	"github.com/tidewire/tidewire/stream"
)

// checkpoint says that the records of a rule reflect every row that was written before a moment. It
// is kept with those records, and any node may replace it.
type checkpoint struct {
	rowscan.Moment
	// Signature is that of the [basis] with which the records were made.
	Signature string `json:"signature"`
}

func checkpointLog(rule *Rule) string {
	return logs.RecordPrefix + "checkpoints/" + path.Base(rowID{scope: rule.scope}.logName())
}

func (l *ledger) checkpointTable() owntable.Table {
	return owntable.For(l.guards.opts.Database, "checkpoints")
}

// loadCheckpoint returns the zero value if there is none, which makes every row a suspect.
func (l *ledger) loadCheckpoint(ctx context.Context, rule *Rule) (checkpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, l.guards.opts.Timeout)
	defer cancel()
	if keeper := l.guards.opts.Keepers[rule.kind]; keeper.Database == nil {
		stored, err := loadFrom(ctx, keeper.Store, checkpointLog(rule))
		return decodeCheckpoint(stored.Data), err
	}
	table := l.checkpointTable()
	found, err := table.Read(ctx, []row.Kind{row.Text}, "SELECT checkpoint FROM "+table.Name+" WHERE scope = $1", rule.scope)
	if len(found) == 0 {
		return checkpoint{}, err
	}
	return decodeCheckpoint([]byte(found[0][0].Text())), nil
}

func decodeCheckpoint(data []byte) (c checkpoint) {
	if err := json.Unmarshal(data, &c); err != nil {
		return checkpoint{}
	}
	return c
}

func (l *ledger) saveCheckpoint(ctx context.Context, rule *Rule, c checkpoint) error {
	ctx, cancel := context.WithTimeout(ctx, lockPatience)
	defer cancel()
	data, _ := json.Marshal(c) // All of its fields have an encoding.
	if keeper := l.guards.opts.Keepers[rule.kind]; keeper.Database == nil {
		_, err := keeper.Store.Append(ctx, checkpointLog(rule), data, stream.AppendOptions{Retain: stream.Retention{Count: 1}, Lasting: true})
		return err
	}
	table := l.checkpointTable()
	return owntable.Transact(ctx, l.guards.opts.Database, func(tx write.Tx) error {
		if err := table.Create(ctx, tx, "scope text NOT NULL PRIMARY KEY, checkpoint text NOT NULL"); err != nil {
			return err
		}
		_, err := tx.Run(ctx, "REPLACE INTO "+table.Name+" VALUES ($1, $2)", []any{rule.scope, string(data)})
		return err
	})
}
