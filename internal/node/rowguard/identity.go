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
	// hasOwnTime means that no other row has the same time of creation, or can still get it.
	hasOwnTime bool
}

// Proofs returns hashes for a device to keep. Those for different nonces cannot be compared, so it
// learns neither the hidden values of a row nor that they have changed.
func (i Identity) Proofs(nonce uint64) []uint32 {
	if !i.hasOwnTime {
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
	return &revision{ledger: g.ledger, id: idOf(rule, audience, &h.key), rule: rule, keeper: g.opts.Keepers[rule.kind], audience: audience}, nil
}

// newComparison returns such a revision with its basis.
func (h *Hold) newComparison(ctx context.Context) (*revision, error) {
	r, err := h.newRevision(ctx)
	if err != nil {
		return nil, err
	}
	r.basis, err = r.basisOf(ctx, r.rule)
	if r.basis == nil {
		return nil, h.guards.told(r.rule, cmp.Or(err, errUnconfirmedRow))
	}
	return r, nil
}

// ReadIdentity reads the row of a hold whose keys may be reused.
func (h *Hold) ReadIdentity(ctx context.Context) (Identity, error) {
	r, err := h.newComparison(ctx)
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
	read.time = r.basis.storedTimeOf(table, found, began)
	if err := r.readSurroundings(ctx, &read); err != nil {
		return Identity{}, err
	}
	// No client knows this number, and it outlasts the store without a table.
	var secret string
	err = opts.Database.Read(lanes.Repeatable(ctx), func(s feed.Snapshot) (err error) {
		secret, err = rowscan.SystemID(ctx, s)
		return err
	})
	identity := Identity{Moment: read.moment, hasOwnTime: read.twins.Keys == noTwins && !read.created.mayBeFromSlowClock(began)}
	if secret == "" {
		return identity, err
	}
	k := marker{secret, rowID{key: r.id.key}}
	if read.time.digest != "" {
		identity.creationTrait = k.hash(read.time.digest)
	}
	identity.audienceTrait = k.hash([]any{r.basis.comparedColumns(read), read.members.Hashes})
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
	r, err := h.newComparison(ctx)
	if err != nil {
		return false, err
	}
	hasLasted, err := r.isProvablySame(ctx, then)
	if err != nil {
		return false, h.guards.told(r.rule, err)
	}
	return hasLasted, nil
}
