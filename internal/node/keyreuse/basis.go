package keyreuse

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
)

// basisLifetime is how long an edited policy can go unnoticed in records.
const basisLifetime = 30 * time.Second

// basis says by what a row is compared with its record. It is immutable.
type basis struct {
	rowcheck.Basis
	// isDated means that the table has a time of creation.
	isDated bool
	// hasSharedTime means that the time of creation is writable, or has a constant default.
	hasSharedTime bool
	// membersSource is a hash of the tables and columns of the memberships.
	membersSource string
	loadedAt      time.Time
}

func isTimeColumn(c row.Column) bool {
	hasTimeName := isCreationColumn(c.Name) || strings.HasSuffix(c.Name, "_at") || strings.HasSuffix(c.Name, "At")
	return hasTimeName || c.Type.Kind == row.Timestamp || c.Type.Kind == row.TimestampTZ
}

func newBasis(described rowcheck.Basis, loadedAt time.Time) *basis {
	b := &basis{Basis: described, loadedAt: loadedAt}
	for _, c := range b.Table.Columns {
		b.isDated = b.isDated || isCreationColumn(c.Name)
		if isCreationColumn(c.Name) && (slices.Contains(b.Writable, c.Name) || hasConstantDefault(c, b.Table.Engine)) {
			b.hasSharedTime = true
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
	// The other columns stand in for unknown ones. Times do not, since triggers rewrite them.
	for _, c := range b.Table.Columns {
		if b.IsIncomplete && !isTimeColumn(c) && !c.Computed && !c.Unreadable {
			b.Columns = append(b.Columns, c.Name)
		}
	}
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

// hasConstantDefault recognizes a literal, also with a sign, parentheses or casts.
func hasConstantDefault(c row.Column, engine row.Engine) bool {
	tokens, err := sqltext.Lex(c.Default, sqltext.DialectOf(engine))
	isTypeName := false
	for _, token := range tokens {
		switch {
		case token.Is("::"), token.Is(":"):
			isTypeName = true
		case token.Kind == sqltext.Symbol && !token.Is("(") && !token.Is(")"):
			isTypeName = false
		case token.Kind == sqltext.Word && !isTypeName:
			return false
		}
	}
	return err == nil && len(tokens) > 0
}

// isNeverReusedLocked also answers for a former pattern, which follows the declared ones.
func (l *Ledger) isNeverReusedLocked(rule *followedRule) bool {
	if !rule.isFormer {
		return rule.NeverReused
	}
	for _, heir := range l.rules {
		if !heir.isFormer && heir.Kind == rule.Kind && heir.Entity == rule.Entity && heir.NeverReused {
			return true
		}
	}
	return false
}

// basisOf returns nil for a rule whose keys are never reused. After a failure it returns the last
// basis, if there is one.
func (l *Ledger) basisOf(ctx context.Context, rule *followedRule) (*basis, error) {
	began := time.Now()
	l.mu.Lock()
	known, isNeverReused, changedAt := l.bases[rule.Entity], l.isNeverReusedLocked(rule), l.basesChangedAt
	l.mu.Unlock()
	if isNeverReused {
		return nil, nil
	}
	if known != nil && known.loadedAt.After(changedAt) && began.Sub(known.loadedAt) < basisLifetime {
		return known, nil
	}
	described, err := l.opts.Engine.Basis(ctx, rule.Entity)
	if err != nil && known != nil {
		return known, nil
	}
	if err != nil {
		return nil, err
	}
	loaded := newBasis(described, began)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bases[rule.Entity] = loaded
	if known != nil && loaded.isDated && !known.isDated {
		notify(l.backfillDue)
	}
	return loaded, nil
}
