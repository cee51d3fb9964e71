package fallback

import "bytes"

// backlog holds the frames that a client has not acknowledged, as the bytes of their events. The
// last may be incomplete, since the hub writes in pieces. It is not safe for concurrent use.
type backlog struct {
	data  []byte
	whole int // how much of data is complete frames
	lines int // the line breaks in data, of which a frame has two

	acknowledged uint64 // frames before data
	offset       uint64 // bytes before data
	// lent counts the responses that are writing a part of data, which must not move meanwhile.
	lent int
}

func (b *backlog) add(p []byte) {
	from := max(len(b.data)-1, b.whole) // The end of a frame may come in two pieces.
	if need := len(b.data) + len(p); need > cap(b.data) {
		// For large slices, append would grow in small steps and copy several times as much.
		b.data = append(make([]byte, 0, max(need, 2*len(b.data))), b.data...)
	}
	b.data = append(b.data, p...)
	b.lines += bytes.Count(p, []byte{'\n'})
	if end := bytes.LastIndex(b.data[from:], []byte(eventEnd)); end >= 0 {
		b.whole = from + end + len(eventEnd)
	}
}

// frames returns how many complete frames the connection has had.
func (b *backlog) frames() uint64 { return b.acknowledged + uint64(b.lines/len(eventEnd)) }

// acknowledge drops the frames up to a count, which is between b.acknowledged and b.frames().
func (b *backlog) acknowledge(count uint64) {
	dropped := int(count - b.acknowledged)
	cut := b.whole
	if count < b.frames() {
		cut = 0
		for range dropped {
			cut += bytes.IndexByte(b.data[cut:], '\n') + len(eventEnd)
		}
	}
	rest := b.data[cut:]
	// A busy connection reuses its buffer, and a quiet one gives it up.
	switch {
	case len(b.data) < cap(b.data)/4:
		b.data = append([]byte(nil), rest...)
	case b.lent > 0:
		b.data = rest
	default:
		b.data = b.data[:copy(b.data, rest)]
	}
	b.whole -= cut
	b.lines -= dropped * len(eventEnd)
	b.acknowledged = count
	b.offset += uint64(cut)
}

// since returns the complete frames from a byte offset on, which is b.offset or later.
func (b *backlog) since(offset uint64) []byte {
	start := offset - b.offset
	if start >= uint64(b.whole) {
		return nil
	}
	return b.data[start:b.whole]
}

// discard drops all frames for good.
func (b *backlog) discard() {
	b.data = nil
	b.whole = 0
	b.lines = 0
}
