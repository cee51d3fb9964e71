package choice

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// proofID names the rows of one proof that have the same values in its links.
type proofID struct {
	proof *query.Nested
	link  row.Value
}

// idOf returns the proof for a row of its table, or for a parent. linked is false if a link is
// NULL.
func idOf(n *query.Nested, r row.Row, column func(query.Link) int) (id proofID, linked bool) {
	values := make(row.Row, len(n.Query.Table.Columns))
	keyer := row.Table{Columns: n.Query.Table.Columns}
	for _, l := range n.Links {
		if r[column(l)].IsNull() {
			return id, false
		}
		values[l.Child] = r[column(l)]
		keyer.Key = append(keyer.Key, l.Child)
	}
	return proofID{n, keyer.KeyOf(values)}, true
}

func childColumn(l query.Link) int { return l.Child }

func parentColumn(l query.Link) int { return l.Parent }

// proofRows are the proofs that a [Count] has read, each in any state since it began.
type proofRows struct {
	q       *query.Query // with the proofs
	sources int          // the length of their evidence
	read    map[proofID][]row.Row
	lacking map[proofID]row.Row // with a parent that leads to each
}

func newProofRows(q *query.Query) proofRows {
	p := proofRows{q: q, read: map[proofID][]row.Row{}, lacking: map[proofID]row.Row{}}
	for _, n := range q.AllNested() {
		p.sources = max(p.sources, n.Proof.Source+1)
	}
	return p
}

func (p *proofRows) lacksAny() bool { return len(p.lacking) > 0 }

// selectFunc reads at most limit related rows for each of some parents.
type selectFunc func(ctx context.Context, s feed.Snapshot, n *query.Nested, parents []row.Row, limit int) ([][]row.Row, error)

// load reads the lacking proofs. One that has too many rows gets one more than its limit.
func (p *proofRows) load(ctx context.Context, s feed.Snapshot, selectEach selectFunc) error {
	for _, n := range p.q.AllNested() {
		var ids []proofID
		var parents []row.Row
		for id, parent := range p.lacking {
			if id.proof == n {
				ids = append(ids, id)
				parents = append(parents, parent)
			}
		}
		found, err := selectEach(ctx, s, n, parents, n.Query.Definition.Limit+1)
		if err != nil {
			return err
		}
		for i, id := range ids {
			p.read[id] = found[i]
			delete(p.lacking, id)
		}
	}
	return nil
}

// past is the database as it was before some changes. A row that they have changed has the old
// version of its first change. Any other row is as it was read, because the changes reach up to the
// last read.
type past struct {
	proofs *proofRows
	// changed has those old versions, which are nil for rows that did not exist.
	changed map[changedID]row.Row
	// restored has the changed rows of the proofs' tables, by the links that they had.
	restored map[proofID][]row.Row
}

// changedID names a row of a proof's table, or of the counted table if proof is nil.
type changedID struct {
	proof *query.Nested
	key   row.Value
}

func newPast(proofs *proofRows, changes []logged) *past {
	p := &past{proofs: proofs, changed: map[changedID]row.Row{}, restored: map[proofID][]row.Row{}}
	for _, l := range changes {
		changed := changedID{key: l.Key}
		if l.table != nil {
			changed.proof = l.table.proof
		}
		if _, known := p.changed[changed]; known {
			continue
		}
		p.changed[changed] = l.Old
		if l.table == nil || l.Old == nil {
			continue
		}
		if id, linked := idOf(changed.proof, l.Old, childColumn); linked {
			p.restored[id] = append(p.restored[id], l.Old)
		}
	}
	return p
}

// counted returns the version of a counted row, which is otherwise if the changes leave it alone.
func (p *past) counted(key row.Value, otherwise row.Row) row.Row {
	if old, changed := p.changed[changedID{key: key}]; changed {
		return old
	}
	return otherwise
}

// prove returns a counted row with its proofs. If one has too many rows or is yet to be read, none
// of them is complete, since it may lead to further rows of the others.
func (p *past) prove(r row.Row) Version {
	e := &query.Evidence{Sources: make([]query.ProofRows, p.proofs.sources)}
	complete := p.gather(e, p.proofs.q, r)
	for _, n := range p.proofs.q.AllNested() {
		e.Sources[n.Proof.Source].Complete = complete
	}
	return Version{Row: r, Proofs: e, Partial: !complete}
}

// gather adds the proofs below a row of q, and reports whether those are all.
func (p *past) gather(e *query.Evidence, q *query.Query, parent row.Row) (complete bool) {
	complete = true
	for _, n := range q.Nested {
		id, linked := idOf(n, parent, parentColumn)
		if !linked {
			continue
		}
		read, known := p.proofs.read[id]
		if !known {
			p.proofs.lacking[id] = parent
		}
		complete = complete && known && len(read) <= n.Query.Definition.Limit
		rows := slices.DeleteFunc(slices.Clone(read), func(r row.Row) bool {
			_, changed := p.changed[changedID{n, n.Query.Table.KeyOf(r)}]
			return changed
		})
		source := &e.Sources[n.Proof.Source]
		for _, r := range append(rows, p.restored[id]...) {
			source.Rows = append(source.Rows, r)
			below := p.gather(e, n.Query, r)
			complete = complete && below
		}
	}
	return complete
}
