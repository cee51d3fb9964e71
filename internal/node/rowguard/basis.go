package rowguard

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/live/row"
)

// basisLifetime is how long an edited policy can go unnoticed in records.
const basisLifetime = 30 * time.Second

// basis says by what a row is compared with its record. Only its atomic fields change.
type basis struct {
	rowcheck.Basis
	timing timing
	// content has the columns that stand in where those of the rule are not enough. Times are left
	// out, since triggers and migrations rewrite them.
	content []string
	// membersSource is a hash of the tables and columns of the memberships.
	membersSource string
	loadedAt      time.Time
	// searchable is nil until [basis.isSearchable] has an answer.
	searchable atomic.Pointer[bool]
	// commonTime is the digest of a time with more than maxTwins, as a migration gives all rows.
	commonTime atomic.Pointer[string]
}

func isTimeColumn(c row.Column) bool {
	hasTimeName := isCreationColumn(c.Name) || strings.HasSuffix(c.Name, "_at") || strings.HasSuffix(c.Name, "At")
	return hasTimeName || c.Type.Kind == row.Timestamp || c.Type.Kind == row.TimestampTZ
}

func newBasis(described rowcheck.Basis, t timing, loadedAt time.Time) *basis {
	b := &basis{Basis: described, timing: t, loadedAt: loadedAt}
	b.timing.isWritable = slices.Contains(described.Writable, t.column.Name)
	for _, c := range b.Table.Columns {
		if !isTimeColumn(c) && !c.Computed && !c.Unreadable {
			b.content = append(b.content, c.Name)
		}
	}
	// The feed does not keep a computed column up to date in records.
	b.Columns = slices.DeleteFunc(b.Columns, func(name string) bool {
		i := b.Table.Column(name)
		isKey := slices.Contains(b.Table.Key, i)
		isUnknown := i < 0 || b.Table.Columns[i].Computed || b.Table.Columns[i].Unreadable
		b.IsIncomplete = b.IsIncomplete || isUnknown && !isKey
		return isKey || isUnknown
	})
	var source []byte
	for _, m := range b.Memberships {
		source = fmt.Append(source, m.Table.Identity())
		for _, i := range slices.Concat(m.Key, memberColumns(m)) {
			source = fmt.Appendf(source, " %q", m.Table.Columns[i].Name)
		}
	}
	b.membersSource = digest(source)
	return b
}

// signature changes when records need other contents.
func (b *basis) signature() string {
	return digest(fmt.Appendf(nil, "%q %q %q", b.timing.identifyingColumn(), b.Columns, b.membersSource))
}

// isNeverReusedLocked also answers for a former pattern, which follows the declared ones.
func (l *ledger) isNeverReusedLocked(rule *Rule) bool {
	if !rule.isFormer {
		return rule.NeverReused
	}
	for _, heir := range l.rules {
		if !heir.isFormer && heir.kind == rule.kind && heir.Entity == rule.Entity && heir.NeverReused {
			return true
		}
	}
	return false
}

// isComparedLocked reports whether a deletion that nobody has seen could expose a rule's data.
func (l *ledger) isComparedLocked(rule *Rule) bool { return !l.isNeverReusedLocked(rule) }

// basisOf returns nil for a rule whose rows are not compared. After a failure it returns the last
// basis, if there is one.
func (l *ledger) basisOf(ctx context.Context, rule *Rule) (*basis, error) {
	began := time.Now()
	l.mu.Lock()
	known, isCompared, changedAt := l.bases[rule.Entity], l.isComparedLocked(rule), l.basesChangedAt
	l.mu.Unlock()
	if !isCompared {
		return nil, nil
	}
	if known != nil && known.loadedAt.After(changedAt) && began.Sub(known.loadedAt) < basisLifetime {
		return known, nil
	}
	described, err := l.guards.opts.Engine.Basis(ctx, rule.Entity)
	if err != nil && known != nil {
		return known, nil
	}
	if err != nil {
		return nil, err
	}
	var t timing
	if known != nil {
		t = known.timing
	}
	sampling, cancel := context.WithTimeout(ctx, l.guards.opts.Timeout)
	defer cancel()
	t = timingOf(sampling, l.guards.opts.Database, described.Table, t)
	if err := sampling.Err(); err != nil && known == nil {
		return nil, err
	}
	loaded := newBasis(described, t, began)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bases[rule.Entity] = loaded
	return loaded, nil
}
