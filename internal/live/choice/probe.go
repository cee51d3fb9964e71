package choice

import (
	"context"
	"errors"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/live/batch"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/query"
)

var errTooLarge = errors.New("choice: the probes have found too many rows")

// probe reads the first rows that one key of a proof's table decides.
type probe struct {
	causes []row.Row // the changed rows with that key
	found  []row.Row
	cut    bool // further rows follow those that were found
}

type probeID struct {
	table *proofTable
	link  row.Value
}

func (round *Round) addProbe(t *proofTable, cause row.Row) {
	if round.overflows() {
		return
	}
	cause = held.Row(cause, t.proof.Query.Reads)
	id := t.probeOf(cause)
	if round.probes[id] == nil {
		round.probes[id] = &probe{}
	}
	if round.probes[id].addCause(cause) {
		round.causes++
	}
}

// probeOf names the probe for a changed row of the table.
func (t *proofTable) probeOf(cause row.Row) probeID {
	keyer := row.Table{Columns: t.proof.Query.Table.Columns, Key: t.Probe.Parent}
	return probeID{t, keyer.KeyOf(cause)}
}

// addCause reports whether the row is new to the probe.
func (p *probe) addCause(cause row.Row) bool {
	if slices.ContainsFunc(p.causes, func(known row.Row) bool { return slices.Equal(known, cause) }) {
		return false
	}
	p.causes = append(p.causes, cause)
	return true
}

// HasProbes reports whether the round needs [Round.Load].
func (round *Round) HasProbes() bool { return round.probing() }

// Fence returns the fence of the snapshot in which the probes were read.
func (round *Round) Fence() feed.Fence { return round.fence }

// Load reads at most limit rows for each probe. It needs no lock.
func (round *Round) Load(ctx context.Context, s feed.Snapshot, limit int) error {
	round.fence = s.Fence()
	probes, bounds := map[*proofTable][]*probe{}, map[*proofTable][]*query.Bound{}
	for id, p := range round.probes {
		bound, err := id.table.Probe.Bind(noInput, p.causes[0])
		if err != nil {
			return err
		}
		p.found = nil // The database may repeat a read that has met a lock.
		probes[id.table] = append(probes[id.table], p)
		bounds[id.table] = append(bounds[id.table], bound)
	}
	bytes := 0
	for t := range probes {
		take := func(i int, r row.Row) error {
			round.Rows++
			bytes += rowstream.Size(r)
			if round.Rows > maxRows || bytes > maxBytes {
				return errTooLarge
			}
			p := probes[t][i]
			p.cut = len(p.found) == limit
			if !p.cut {
				p.found = append(p.found, r)
			}
			return nil
		}
		sink := rowstream.Sink{Take: take, RowLimit: func() int { return maxBytes }}
		statements, err := batch.Select(ctx, s, t.Probe.Query.Table, bounds[t], limit+1, sink)
		round.Statements += statements
		if err != nil {
			return err
		}
	}
	return nil
}

// Probed passes on what the probes of the running round have found, as far as their lists are
// known. since are the transactions since the round began, and the feed has passed its snapshot.
// It returns the proofs that the other rows of the round wait for.
func (r *Router) Probed(since []*feed.Tx) (unready []*nest.Group) {
	round := r.running
	if round.void {
		return nil
	}
	latest := r.latestFound(round, since)
	for id, p := range round.probes {
		if id.table.Selective {
			r.passOnByCauses(id.table, p, latest)
		} else {
			r.keepForAnchors(id.table, p, latest)
		}
	}
	if round.overflows() {
		r.outdateAll(false)
		return nil
	}
	return r.holdProofs(round)
}

// latestFound returns the present versions of the rows that the probes have found, by key. A row
// that was deleted since is left out.
func (r *Router) latestFound(round *Round, since []*feed.Tx) map[row.Value]row.Row {
	latest := map[row.Value]row.Row{}
	for _, p := range round.probes {
		for _, found := range p.found {
			latest[r.q.Table.KeyOf(found)] = found
		}
	}
	for _, tx := range since {
		if len(latest) == 0 || round.fence.Includes(tx) {
			continue
		}
		changes, _ := changesOf(tx, r.q.Table) // A loss would have made the round void.
		for _, c := range changes {
			if earlier := latest[c.Key]; earlier != nil {
				latest[c.Key] = depend.Filled(r.q, c.New, earlier)
			}
		}
	}
	return latest
}

// passOnByCauses gives the rows of a probe to the lists to which its changed rows matter.
func (r *Router) passOnByCauses(t *proofTable, p *probe, latest map[row.Value]row.Row) {
	if len(p.found) == 0 {
		return
	}
	var lists []*List
	for _, cause := range p.causes {
		lists = r.appendMatching(lists, t.filing, cause)
	}
	for _, found := range p.found {
		if key := r.q.Table.KeyOf(found); latest[key] != nil {
			r.out.Row(Change{Op: feed.Update, Key: key, New: latest[key]}, lists)
		}
	}
	if p.cut {
		r.out.Cut(p.found[len(p.found)-1], lists)
	}
}

// keepForAnchors routes the rows of a probe like new ones, because its table names no tenant.
func (r *Router) keepForAnchors(t *proofTable, p *probe, latest map[row.Value]row.Row) {
	round := r.running
	for _, found := range p.found {
		if now := latest[r.q.Table.KeyOf(found)]; now != nil {
			round.addRow(r.q, now)
		}
	}
	switch {
	case !p.cut:
	case t.SameAnchors:
		round.cuts = append(round.cuts, p.found[len(p.found)-1])
	default:
		r.out.Cut(p.found[len(p.found)-1], r.appendAll(nil))
	}
}
