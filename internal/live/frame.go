package live

import (
	"github.com/tidewire/tidewire/internal/live/window"
)

// Frame is one version of an entry's window, encoded as a JSON object of the protocol.
//
// A snapshot is the whole window:
//
//	{"type":"snapshot","qid":"8f3a…","version":7,"epoch":"k2x.1","key":["id"],"rows":[{"id":1,"title":"a"}],"sum":"00c1…"}
//
// A patch leads from the previous version to its own:
//
//	{"type":"patch","qid":"8f3a…","version":8,"ops":[{"del":1},{"put":{"id":9,"title":"b"},"at":0}],"sum":"5d0e…"}
//
// key names the columns of the primary key. Rows are in the order of the query. The ops are applied
// to the list of rows, one after another. del removes the row with a key, which is always there.
// put removes the row with the same key, if there is one, and then inserts its row at an index. A
// key is the value of the key's column, and with several columns the array of their values. sum is
// the checksum of the rows after the frame ([row.Projection.Checksum], added up modulo 2^64, 16 hex
// digits). It does not depend on their order.
//
// # What a node does with frames
//
// A node publishes each frame with its version as the offset. A subscriber comes with a position,
// an epoch and a version. If the epoch is [Entry.Epoch] and [Entry.Since] has the frames behind the
// version, the node sends these. Otherwise it sends [Entry.Snapshot], with its version as the
// offset.
//
// A published frame may be a snapshot too (Snapshot is true): after a loss, with a new Epoch, or
// instead of a patch that would be larger. It follows the previous version and is delivered like
// any other frame. Since never reaches back over a change of epoch.
type Frame struct {
	Version  uint64
	Payload  []byte
	Snapshot bool
	// Commit is the number of the transaction, if the frame was published and the transaction
	// concerns several entries: see [Options.Settled]. Otherwise it is zero. Payload does not
	// contain it, and the frames of [Entry.Since] do not have it.
	Commit uint64

	risk   *risk              // nil unless it may take access away
	edited bool               // see [Frame.HasEdits]
	madeAt uint32             // of a retained patch, in seconds on the engine's clock
	plain  *window.PlainPatch // of an edited frame, for as long as it is retained
	qid    string             // of an edited frame
}
