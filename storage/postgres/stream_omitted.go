package postgres

import (
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// ObserveOmissions sets who learns of the changes that the feed leaves out of a transaction that is
// too large. It is for the row guards of a node, and replaces the previous observer.
func (d *Database) ObserveOmissions(o sqlinfo.OmissionObserver) { d.omissions.Store(&o) }

// isObserved reports whether a change of a transaction that is too large must be decoded all the
// same, for a [sqlinfo.OmissionObserver].
func (s *stream) isObserved(src *source, op byte, payload []byte) bool {
	const firstTuple = 5 // It follows the type of the message and the number of the relation.
	keepsKey := op == 'U' && len(payload) > firstTuple && payload[firstTuple] == 'N'
	if s.lost != "" || keepsKey {
		return false
	}
	observer := s.d.omissions.Load()
	return observer != nil && (*observer).WantsOmitted(src.table)
}

// omit tells the observer of changes that the sink will not get.
func (s *stream) omit(changes []feed.Change) {
	observer := s.d.omissions.Load()
	if observer == nil {
		return
	}
	for _, c := range changes {
		(*observer).Omitted(c)
	}
}

// sift lets the sink pick what it needs from changes that it will not get, until it gives up.
func (s *stream) sift(changes []feed.Change) {
	if s.sifter == nil || s.sifter.Sift(s.tx, changes, s.d.opts.MaxTransaction) {
		return
	}
	s.sifter = nil
	s.d.log.Info("large transaction; rereading the live queries of its tables", "table", changes[0].Table.Name.String(), "limit_bytes", s.d.opts.MaxTransaction)
}

// noteRekeyed tells the observer that a deletion and an insert are the update of a key.
func (s *stream) noteRekeyed(table *row.Table, before, after row.Row) {
	if observer := s.d.omissions.Load(); observer != nil {
		(*observer).Rekeyed(table, before, after, !s.hasRekeyed)
	}
	s.hasRekeyed = true
}
