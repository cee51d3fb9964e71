package yupdate

import (
	"encoding/binary"
	"fmt"
	"unicode/utf8"
)

// maxNumber is the largest integer that JavaScript represents exactly.
const maxNumber = 1<<53 - 1

// Reader decodes the numbers and strings that updates and the messages of providers consist of.
// After its first error it returns zero values, so a caller checks [Reader.Err] once, and in loops.
type Reader struct {
	data []byte
	at   int
	err  error
}

// NewReader returns a reader whose results are parts of data.
func NewReader(data []byte) *Reader { return &Reader{data: data} }

// Err returns the first error.
func (r *Reader) Err() error { return r.err }

// End returns the first error, or an error if bytes are left.
func (r *Reader) End() error {
	if r.at < len(r.data) {
		r.fail("%d bytes follow the end", len(r.data)-r.at)
	}
	return r.err
}

func (r *Reader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("at byte %d: %s", r.at, fmt.Sprintf(format, args...))
	}
	r.at = len(r.data)
}

// Number reads an unsigned integer.
func (r *Reader) Number() uint64 {
	if r.at < len(r.data) && r.data[r.at] < 0x80 {
		r.at++
		return uint64(r.data[r.at-1])
	}
	n, size := binary.Uvarint(r.data[r.at:])
	if size <= 0 || size > 8 || n > maxNumber {
		r.fail("a number is incomplete or too large")
		return 0
	}
	r.at += size
	return n
}

// Count reads the length of a list whose elements have at least one byte each.
func (r *Reader) Count() int {
	n := r.Number()
	if n > uint64(len(r.data)-r.at) {
		r.fail("a length of %d exceeds the data", n)
		return 0
	}
	return int(n)
}

// Bytes reads a byte array.
func (r *Reader) Bytes() []byte { return r.take(r.Count()) }

// Text reads a string, which must be UTF-8.
func (r *Reader) Text() []byte {
	text := r.Bytes()
	if !utf8.Valid(text) {
		r.fail("a string is not UTF-8")
		return nil
	}
	return text
}

func (r *Reader) take(n int) []byte {
	if n > len(r.data)-r.at {
		r.fail("the data ends too early")
		return nil
	}
	r.at += n
	return r.since(r.at - n)
}

func (r *Reader) since(start int) []byte { return r.data[start:r.at:r.at] }

func (r *Reader) byte() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

// AppendNumber appends an unsigned integer.
func AppendNumber(dst []byte, n uint64) []byte { return binary.AppendUvarint(dst, n) }

// AppendBytes appends a string or a byte array with its length.
func AppendBytes[T string | []byte](dst []byte, data T) []byte {
	return append(AppendNumber(dst, uint64(len(data))), data...)
}
