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

	// The traits stand for the row's time of creation and for its audience, and either may be
	// empty. A row that has one of them may have the same data.
	creationTrait, audienceTrait string
	// isYoung means that a later row may still get the same time of creation.
	isYoung bool
}

// Proofs returns hashes for a device to keep. Those for different nonces cannot be compared, so it
// learns neither the hidden values of a row nor that they have changed.
func (i Identity) Proofs(nonce uint64) []uint32 {
	if i.isYoung {
		return proofsOf(nonce, i.audienceTrait)
	}
	return i.AcceptedProofs(nonce)
}

// AcceptedProofs returns the earlier results of [Identity.Proofs] that fit this row.
func (i Identity) AcceptedProofs(nonce uint64) []uint32 {
	return proofsOf(nonce, i.creationTrait, i.audienceTrait)
}

func proofsOf(nonce uint64, traits ...string) (proofs []uint32) {
	for _, trait := range traits {
		if trait != "" {
			proofs = append(proofs, crc32.ChecksumIEEE([]byte(marker{secret: trait}.hash(nonce))))
		}
	}
	return proofs
}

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
	opts, began := r.guards.opts, time.Now()
	table, found, err := opts.Engine.ReadRow(ctx, r.rule.Entity, r.key())
	if found == nil {
		return Identity{}, cmp.Or(err, errUnconfirmedRow)
	}
	read := eventOf(feed.Update, table, found)
	read.created.isShared = r.basis.timing.isShared(read.created)
	withMembers := r.basis.needsHistory() || read.created.isWholeSecond()
	if err := r.readSurroundings(ctx, &read, withMembers); err != nil {
		return Identity{}, err
	}
	// No client knows this number, and it outlasts the store without a table.
	var secret string
	err = opts.Database.Read(lanes.Repeatable(ctx), func(s feed.Snapshot) (err error) {
		secret, err = rowscan.SystemID(ctx, s)
		return err
	})
	identity := Identity{Moment: read.moment, isYoung: read.created.isYoungIn(period{began, began})}
	if secret == "" {
		return identity, err
	}
	k := marker{secret, rowID{key: r.id.key}}
	if read.created.identifies(read.created) {
		identity.creationTrait = k.hash(read.created.Millis)
	}
	if withMembers || len(r.basis.Memberships) == 0 {
		identity.audienceTrait = k.hash([]any{r.basis.comparedColumns(read), read.members.Hashes})
	}
	return identity, err
}

// comparedColumns returns those by which [basis.compare] finds another audience.
func (b *basis) comparedColumns(read rowEvent) digests {
	columns := b.Columns
	if b.IsIncomplete {
		columns = slices.Concat(columns, b.content)
	}
	values := digests{}
	for _, name := range columns {
		values[name] = read.columns[name]
	}
	return values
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
