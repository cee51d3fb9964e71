package yupdate

import (
	"iter"
	"slices"
)

// block is encoded structs of one client that follow each other without a gap. A decoded struct
// takes several times the memory of its encoding, so structs are decoded only while they are used.
type block struct {
	span
	count uint32 // of its structs
	// nested means that a struct may be collected, or may name a type as its parent.
	nested bool
	// data has been validated. Only a block that is stored in an Update may have spare capacity.
	data []byte
}

// smallBlock is the size up to which a block is copied in order to extend it.
const smallBlock = 4 << 10

// runs decodes the structs. The run that it yields is overwritten by the next.
func (b *block) runs(client uint64) iter.Seq[*run] {
	return func(yield func(*run) bool) {
		p := parser{Reader: Reader{data: b.data}}
		var r run
		for clock := b.start; clock < b.end && p.err == nil; clock = r.end {
			p.readStruct(&r, id{client, clock})
			if !yield(&r) {
				return
			}
		}
	}
}

// blockOf encodes one run.
func blockOf(r *run) block {
	return block{span: r.span, count: 1, nested: r.isNested(), data: appendStruct(nil, r)}
}

// appendBlock appends a block that begins at or after the end of the last one. Small blocks that
// touch are joined.
func appendBlock(blocks []block, next block) []block {
	if len(blocks) == 0 {
		return append(blocks, next)
	}
	last := &blocks[len(blocks)-1]
	if last.end != next.start || len(last.data)+len(next.data) > smallBlock {
		return append(blocks, next)
	}
	last.end = next.end
	last.count += next.count
	last.nested = last.nested || next.nested
	last.data = append(last.data, next.data...)
	return blocks
}

// appendUncovered appends the parts of a block that none of some sorted blocks covers.
func appendUncovered(dst []block, client uint64, b block, covered []block) []block {
	open := gaps(b.span, covered)
	if len(open) == 1 && open[0] == b.span {
		b.data = slices.Clip(b.data)
		return append(dst, b)
	}
	if len(open) == 0 {
		return dst
	}
	for whole := range b.runs(client) {
		rest := *whole
		for len(open) > 0 && open[0].start < rest.end {
			gap := open[0]
			if gap.start > rest.start {
				_, rest = rest.cut(client, gap.start)
			}
			if gap.end >= rest.end {
				dst = appendBlock(dst, blockOf(&rest))
				if gap.end == rest.end {
					open = open[1:]
				}
				break
			}
			var part run
			part, rest = rest.cut(client, gap.end)
			dst = appendBlock(dst, blockOf(&part))
			open = open[1:]
		}
		if len(open) == 0 {
			break
		}
	}
	return dst
}
