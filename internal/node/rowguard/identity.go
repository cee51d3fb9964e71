package rowguard

import (
	"cmp"
	"context"
	"hash/crc32"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/live/feed"
)

// Identity describes a PostgreSQL row for a device, which brings parts of it back after the row's
// record is lost. It allows the same comparisons as that record. The zero value proves nothing.
type Identity struct {
	// Moment is that of the read.
	Moment rowscan.Moment

	created creation
	// traits stand for the row's time of creation and for its audience. A row that has either of
	// them may have the same data.
	traits []string
}

// Proofs returns a hash of each trait. Those for different nonces cannot be compared, so a device
// learns neither the hidden values of a row nor that they have changed.
func (i Identity) Proofs(nonce uint64) (proofs []uint32) {
	for _, trait := range i.traits {
		proofs = append(proofs, crc32.ChecksumIEEE([]byte(marker{secret: trait}.hash(nonce))))
	}
	return proofs
}

// IsOlderThan reports whether the row's time of creation shows that it existed at a time.
func (i Identity) IsOlderThan(t time.Time) bool { return i.created.precedes(t.Add(-clockSlack)) }

// newRevision returns one that is only used for reads.
func (h *Hold) newRevision(ctx context.Context) (*revision, error) {
	g, rule := h.guards, h.key.rule
	audience, err := g.ledger.audienceOf(ctx, rule.Entity)
	if err != nil {
		return nil, g.told(rule, err)
	}
	b, err := g.ledger.basisOf(ctx, rule)
	if b == nil {
		return nil, g.told(rule, cmp.Or(err, errUnconfirmedRow))
	}
	return &revision{ledger: g.ledger, id: idOf(rule, audience, &h.key), rule: rule, keeper: g.opts.Keepers[rule.kind], audience: audience, basis: b}, nil
}

// ReadIdentity reads the row of a hold whose keys may be reused.
func (h *Hold) ReadIdentity(ctx context.Context) (Identity, error) {
	r, err := h.newRevision(ctx)
	if err != nil {
		return Identity{}, err
	}
	identity, err := r.readIdentity(ctx)
	if err != nil {
		return Identity{}, h.guards.told(r.rule, err)
	}
	return identity, nil
}

func (r *revision) readIdentity(ctx context.Context) (Identity, error) {
	opts := r.guards.opts
	table, found, err := opts.Engine.ReadRow(ctx, r.rule.Entity, r.key())
	if found == nil {
		return Identity{}, cmp.Or(err, errUnconfirmedRow)
	}
	read := r.comparable(eventOf(feed.Update, table, found))
	if err := r.readSurroundings(ctx, &read, r.basis.needsHistory()); err != nil {
		return Identity{}, err
	}
	// No client knows this number, and it outlasts the store without a table.
	var secret string
	err = opts.Database.Read(lanes.Repeatable(ctx), func(s feed.Snapshot) (err error) {
		secret, err = rowscan.SystemID(ctx, s)
		return err
	})
	identity := Identity{Moment: read.moment, created: read.created}
	if secret != "" {
		identity.traits = r.basis.traitsOf(read, marker{secret, rowID{key: r.id.key}})
	}
	return identity, err
}

// traitsOf follows [basis.compare].
func (b *basis) traitsOf(read rowEvent, k marker) (traits []string) {
	if read.created.identifies(read.created) {
		traits = append(traits, k.hash(read.created.Millis))
	}
	// With a time of creation, a read has neither the memberships nor the other columns.
	if !b.needsHistory() && (b.IsIncomplete || len(b.Memberships) > 0) {
		return traits
	}
	columns := b.Columns
	if b.IsIncomplete {
		columns = slices.Concat(columns, b.content)
	}
	values := digests{}
	for _, name := range columns {
		values[name] = read.columns[name]
	}
	return append(traits, k.hash([]any{values, read.members.Hashes}))
}

// HasLastedSince reports whether the row of a hold has provably existed ever since a moment.
func (h *Hold) HasLastedSince(ctx context.Context, then rowscan.Moment) (bool, error) {
	r, err := h.newRevision(ctx)
	if err != nil {
		return false, err
	}
	hasLasted, err := r.isProvablySame(ctx, then)
	if err != nil {
		return false, h.guards.told(r.rule, err)
	}
	return hasLasted, nil
}
