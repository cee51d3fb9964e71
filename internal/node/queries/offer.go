package queries

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/wire"
)

// This file handles a subscriber's offer: the rows that it has from another result, to which its
// first snapshot may refer by index.
//
// The sum of a snapshot does not depend on the order of its rows. A client that looks the indexes
// up in the same rows in another order would therefore accept a wrong result. Two things prevent
// that. Only an offer that the client has not replaced is used, and a client can ask for a second
// checksum, which does depend on the order.

// offered returns the checksums of [wire.Command.Have].
func (s *subscription) offered(c wire.Command) []uint32 {
	if !s.edits {
		return nil
	}
	raw, _ := hex.DecodeString(c.Have) // wire.Decode has checked the digits
	sums := make([]uint32, len(raw)/4)
	for i := range sums {
		sums[i] = binary.BigEndian.Uint32(raw[4*i:])
	}
	return sums
}

// dropReplacedOffer forgets the offer that waits for its answer, unless a repeated subscribe has
// the same one. Some clients keep their first offer and others their last, so neither is safe.
func (s *subscription) dropReplacedOffer(repeat wire.Command) {
	if !slices.Equal(s.have, s.offered(repeat)) {
		s.have = nil
	}
}

// withOrderSum returns a copy of a snapshot that has the member "orderSum". sums are the short
// checksums of its rows.
func withOrderSum(snapshot []byte, sums []uint32) []byte {
	digits := make([]byte, 0, 8*len(sums))
	for _, sum := range sums {
		digits = fmt.Appendf(digits, "%08x", sum)
	}
	return fmt.Appendf(slices.Clip(snapshot[:len(snapshot)-1]), `,"orderSum":"%016x"}`, row.Checksum(digits))
}
