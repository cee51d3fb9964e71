package queries

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/wire"
)

// A denial takes the rows from a client in one of two ways. Both use only frames that every client
// applies.
//
// If a policy raises an error, the subscription stays, because the engine knows when to try again.
// Its snapshot is empty and has a mark. Any other denial ends the subscription, which first moves
// to an empty result that belongs to no entry.

const (
	// withdrawnEpoch is the epoch of that result. Its key is made up, so no patch may lead from it.
	withdrawnEpoch = "withdrawn"
	emptySum       = "0000000000000000"
	// Without a shape, a client would go on showing the rows to which it has applied pending
	// writes.
	withdrawnShape    = `{"of":"","key":["id"],"columns":[]}`
	withdrawnSnapshot = `{"type":"snapshot","qid":%q,"version":1,"epoch":%q,"key":["id"],"rows":[],"sum":%q}`
)

// markDenial returns a frame of an entry as subscribers get it.
func markDenial(e *live.Entry, f live.Frame) live.Frame {
	if f.Snapshot && f.Version == e.DeniedAt() {
		f.Payload = append(slices.Clip(f.Payload[:len(f.Payload)-1]), `,"denied":true}`...)
	}
	return f
}

// takesRows reports whether a client must give up its rows when it gets no result for a reason.
// That is so unless the reason passes by itself, as an outage does: nothing would revoke the rows.
func (s *subscription) takesRows(err error) bool {
	switch wire.AsError(err).Code {
	case wire.CodeTopicForbidden, wire.CodeSubscriptionLimit:
		return true
	case wire.CodeQueryUnknown, wire.CodeInputInvalid, wire.CodeResultTooLarge:
		return s.said // The rules or the claims under which it got them have been replaced.
	}
	return errors.Is(err, feed.ErrTableUnfit) || s.said && errors.Is(err, live.ErrRefused)
}

// mayHaveLostAccess reports whether an entry has ended for a reason that may hide a revocation: the
// feed lacks changes of its table, or an error may be that of a policy. Outages end no entry that
// has subscribers.
func mayHaveLostAccess(e *live.Entry) bool {
	var raised interface{ SQLState() string }
	return errors.Is(e.Err(), feed.ErrTableUnfit) || e.Query().Role != "" && errors.As(e.Err(), &raised)
}

// resumesWithRows reports whether the client has come with rows from an earlier subscription.
func (s *subscription) resumesWithRows() bool {
	return s.since != nil && s.since.Epoch != "" && s.since.Epoch != withdrawnEpoch && s.since.Sum != emptySum
}

// withdraw empties the client's result, if it has one. The caller then ends the subscription.
func (s *subscription) withdraw() {
	if s.ended || !s.said && !s.resumesWithRows() {
		return
	}
	s.leave()
	// Under a new id, the snapshot does not wait behind patches that the client holds back.
	qid := fmt.Sprint(withdrawnEpoch, "-", s.queries.withdrawals.Add(1))
	r := wire.Reply{Type: wire.TypeSubscribed, SID: s.sid, QID: qid, Stale: new(true), Recovered: new(false)}
	if s.shape {
		r.Shape = json.RawMessage(withdrawnShape)
	}
	s.client.Say(r)
	s.client.Say(dialect.Raw(fmt.Appendf(nil, withdrawnSnapshot, qid, withdrawnEpoch, emptySum)))
	s.said = true
}
