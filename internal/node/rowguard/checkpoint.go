package rowguard

import (
	"context"
	"encoding/json"
	"time"

	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/owntable"
	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// checkpoint says that the records of a rule reflect every row that was written before a moment. It
// is kept with those records, and any node may replace it.
type checkpoint struct {
	rowscan.Moment
	// Signature is that of the [basis] with which the records were made.
	Signature string `json:"signature"`
	// Position is one up to which they reflect the feed. It may be later than the moment.
	Position []byte    `json:"position,omitempty"`
	SavedAt  time.Time `json:"savedAt"`
	// Uncounted has the keys of rows that wait for a [census].
	Uncounted []string `json:"uncounted,omitempty"`

	isInStore bool
}

func (l *ledger) checkpointTable() owntable.Table {
	return owntable.For(l.guards.opts.Database, "checkpoints")
}

// loadCheckpoint returns the zero value if there is none, which makes every row a suspect.
func (l *ledger) loadCheckpoint(ctx context.Context, rule *Rule) (checkpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, l.guards.opts.Timeout)
	defer cancel()
	keeper := l.guards.opts.Keepers[rule.kind]
	if keeper.Database != nil {
		table := l.checkpointTable()
		found, err := table.Read(ctx, []row.Kind{row.Text}, "SELECT checkpoint FROM "+table.Name+" WHERE scope = $1", rule.scope)
		if len(found) > 0 {
			return decodeCheckpoint([]byte(found[0][0].Text())), nil
		}
		if err != nil || l.onSQLite() {
			return checkpoint{}, err
		}
	}
	stored, err := loadFrom(ctx, keeper.Store, logOfRule("checkpoints", rule))
	c := decodeCheckpoint(stored.Data)
	c.isInStore = stored.Data != nil
	if keeper.Database != nil { // Documents do not depend on the store.
		return c, nil
	}
	return c, err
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
	c.SavedAt = time.Now()
	c.Uncounted = l.waitingKeys(rule)
	data, _ := json.Marshal(c) // All of its fields have an encoding.
	keeper := l.guards.opts.Keepers[rule.kind]
	if keeper.Database != nil && !l.isRefused(ofCheckpoints) {
		table := l.checkpointTable()
		upsert := "INSERT INTO " + table.Name + " VALUES ($1, $2) ON CONFLICT (scope) DO UPDATE SET checkpoint = excluded.checkpoint"
		_, err := table.Write(ctx, "scope text NOT NULL PRIMARY KEY, checkpoint text NOT NULL", upsert, rule.scope, string(data))
		if !l.noteRefusal(ofCheckpoints, err) {
			return err
		}
	}
	return keepLast(ctx, keeper.Store, logOfRule("checkpoints", rule), data)
}

// extendCheckpoint is for a node that stops. It tells a node that has just started in its place
// that nothing was missed in between.
func (l *ledger) extendCheckpoint(ctx context.Context, rule *Rule) {
	keeper := l.guards.opts.Keepers[rule.kind]
	l.mu.Lock()
	a, position := l.auditLocked(rule.scope), l.position
	isComplete := a.outage.state == outageAudited && !a.lacksUpdates && len(l.overflows[rule.scope]) == 0
	isCompared := l.isComparedLocked(rule)
	l.mu.Unlock()
	if !isComplete || !isCompared || keeper.Database != nil && l.onSQLite() || l.hasEventsUpTo(rule.scope, position) {
		return
	}
	last, err := l.loadCheckpoint(ctx, rule)
	if err == nil && last.At != "" {
		last.Position = []byte(position)
		_ = l.saveCheckpoint(ctx, rule, last) // Without it, the other node only has less proof.
	}
}

// isCoveredByPeer reports whether another node has followed the feed throughout the outage, and has
// stored what it saw.
func (r *revision) isCoveredByPeer(ctx context.Context) (isCovered bool, _ error) {
	last, err := r.loadCheckpoint(ctx, r.rule)
	isLater := r.outage.to != "" && feed.Position(last.Position) > r.outage.to && last.SavedAt.After(r.outage.endedAt)
	if err != nil || !isLater {
		return false, err
	}
	// That node may not have noticed yet that the table was replaced.
	err = r.guards.opts.Database.Read(lanes.Repeatable(ctx), func(s feed.Snapshot) error {
		now, err := rowscan.Now(ctx, s, r.basis.Table)
		isCovered = now.Layout == last.Layout
		return err
	})
	return isCovered, err
}
