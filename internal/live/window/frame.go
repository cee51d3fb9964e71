package window

import (
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Op is one step of a patch. A nil Image means del.
type Op struct {
	Key   row.Row // for del: a row with the key
	Image *Image
	at    int

	Old    *Image // the state of the row that clients have, or nil
	change []byte // leads from Old to Image, and is sent in its place; or nil
}

// AppendSum appends a checksum as 16 hex digits.
func AppendSum(dst []byte, sum uint64) []byte {
	const digits = "0123456789abcdef"
	for shift := 60; shift >= 0; shift -= 4 {
		dst = append(dst, digits[sum>>shift&15])
	}
	return dst
}

// AppendHead appends the start of a frame, up to its version.
func AppendHead(dst []byte, kind, qid string, version uint64) []byte {
	dst = append(dst, `{"type":"`...)
	dst = append(dst, kind...)
	dst = append(dst, `","qid":"`...)
	dst = append(dst, qid...)
	dst = append(dst, `","version":`...)
	return strconv.AppendUint(dst, version, 10)
}

func appendTail(dst []byte, sum uint64) []byte {
	dst = append(dst, `],"sum":"`...)
	dst = AppendSum(dst, sum)
	return append(dst, `"}`...)
}

// PatchSize estimates the size of a patch. Only keys that grow when they are escaped can exceed it.
func PatchSize(qid string, t *row.Table, ops []Op) int {
	n := 96 + len(qid)
	for i := range ops {
		n += 24
		if change := ops[i].change; change != nil {
			n += 40 + len(change)
			continue
		}
		if img := ops[i].Image; img != nil {
			n += len(img.Object())
			continue
		}
		for _, c := range t.Key {
			n += 20 + len(ops[i].Key[c].Text())
		}
	}
	return n
}

// AppendPatch appends the frame of a patch that leads to the checksum sum.
func AppendPatch(
	dst []byte, qid string, version uint64, t *row.Table, ops []Op, sum uint64,
) []byte {
	dst = AppendHead(dst, "patch", qid, version)
	dst = append(dst, `,"ops":[`...)
	for i, o := range ops {
		if i > 0 {
			dst = append(dst, ',')
		}
		switch {
		case o.Image == nil:
			dst = append(dst, `{"del":`...)
			dst = t.AppendKey(dst, o.Key)
		case o.change != nil:
			dst = appendEdit(dst, t, o)
		default:
			dst = append(dst, `{"put":`...)
			dst = append(dst, o.Image.Object()...)
			dst = append(dst, `,"at":`...)
			dst = strconv.AppendInt(dst, int64(o.at), 10)
		}
		dst = append(dst, '}')
	}
	return appendTail(dst, sum)
}

func appendSnapshotHead(dst []byte, qid string, version uint64, epoch string, t *row.Table) []byte {
	dst = AppendHead(dst, "snapshot", qid, version)
	dst = append(dst, `,"epoch":"`...)
	dst = append(dst, epoch...)
	dst = append(dst, `","key":`...)
	for i, c := range t.Key {
		dst = append(dst, "[,"[min(i, 1)])
		dst = row.AppendJSON(dst, row.Type{Kind: row.Text}, row.TextValue(t.Columns[c].Name))
	}
	return append(dst, ']')
}

// AppendSnapshot appends the frame that has all of some rows, whose checksum is sum.
func AppendSnapshot(
	dst []byte, qid string, version uint64, epoch string, t *row.Table, rows []Slot, sum uint64,
) []byte {
	dst = appendSnapshotHead(dst, qid, version, epoch, t)
	dst = append(dst, `,"rows":[`...)
	for i := range rows {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, rows[i].Image.Object()...)
	}
	return appendTail(dst, sum)
}
