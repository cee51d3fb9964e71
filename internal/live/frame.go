package live

import (
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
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

	risk   *risk       // nil unless it may take access away
	edited bool        // see [Frame.HasEdits]
	madeAt uint32      // of a retained patch, in seconds on the engine's clock
	plain  *plainPatch // of an edited frame, for as long as it is retained
	qid    string      // of an edited frame
}

// op is one step of a patch. A nil img means del.
type op struct {
	key row.Row // for del: a row with the key
	img *image
	at  int

	old    *image // the state of the row that clients have, or nil
	change []byte // leads from old to img, and is sent in place of img; or nil
}

func appendSum(dst []byte, sum uint64) []byte {
	const digits = "0123456789abcdef"
	for shift := 60; shift >= 0; shift -= 4 {
		dst = append(dst, digits[sum>>shift&15])
	}
	return dst
}

func appendHead(dst []byte, kind, qid string, version uint64) []byte {
	dst = append(dst, `{"type":"`...)
	dst = append(dst, kind...)
	dst = append(dst, `","qid":"`...)
	dst = append(dst, qid...)
	dst = append(dst, `","version":`...)
	return strconv.AppendUint(dst, version, 10)
}

func appendTail(dst []byte, sum uint64) []byte {
	dst = append(dst, `],"sum":"`...)
	dst = appendSum(dst, sum)
	return append(dst, `"}`...)
}

// patchSize estimates the size of a patch. Only keys that grow when they are escaped can exceed it.
func patchSize(qid string, t *row.Table, ops []op) int {
	n := 96 + len(qid)
	for i := range ops {
		n += 24
		if change := ops[i].change; change != nil {
			n += 40 + len(change)
			continue
		}
		if img := ops[i].img; img != nil {
			n += len(img.object())
			continue
		}
		for _, c := range t.Key {
			n += 20 + len(ops[i].key[c].Text())
		}
	}
	return n
}

func appendPatch(dst []byte, qid string, version uint64, t *row.Table, ops []op, sum uint64) []byte {
	dst = appendHead(dst, "patch", qid, version)
	dst = append(dst, `,"ops":[`...)
	for i, o := range ops {
		if i > 0 {
			dst = append(dst, ',')
		}
		switch {
		case o.img == nil:
			dst = append(dst, `{"del":`...)
			dst = t.AppendKey(dst, o.key)
		case o.change != nil:
			dst = appendEdit(dst, t, o)
		default:
			dst = append(dst, `{"put":`...)
			dst = append(dst, o.img.object()...)
			dst = append(dst, `,"at":`...)
			dst = strconv.AppendInt(dst, int64(o.at), 10)
		}
		dst = append(dst, '}')
	}
	return appendTail(dst, sum)
}

func appendSnapshotHead(dst []byte, qid string, version uint64, epoch string, t *row.Table) []byte {
	dst = appendHead(dst, "snapshot", qid, version)
	dst = append(dst, `,"epoch":"`...)
	dst = append(dst, epoch...)
	dst = append(dst, `","key":`...)
	for i, c := range t.Key {
		dst = append(dst, "[,"[min(i, 1)])
		dst = row.AppendJSON(dst, row.Type{Kind: row.Text}, row.TextValue(t.Columns[c].Name))
	}
	return append(dst, ']')
}

func appendSnapshot(dst []byte, qid string, version uint64, epoch string, t *row.Table, rows []slot, sum uint64) []byte {
	dst = appendSnapshotHead(dst, qid, version, epoch, t)
	dst = append(dst, `,"rows":[`...)
	for i := range rows {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, rows[i].img.object()...)
	}
	return appendTail(dst, sum)
}
