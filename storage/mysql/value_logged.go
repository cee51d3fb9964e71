package mysql

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/db/row"
)

// loggedRow is a row of the log with its conversion.
type loggedRow struct {
	cells  []any
	values row.Row
}

// logged converts a row of the log. Cells after the table's columns belong to hidden ones. It takes
// unchanged values from the row before an update, which is zero for other changes.
func (t *table) logged(cells []any, former loggedRow) (row.Row, error) {
	r := make(row.Row, len(t.Columns))
	for i, c := range t.Columns {
		if former.cells != nil && isSameText(cells[i], former.cells[i]) {
			r[i] = former.values[i]
			continue
		}
		var err error
		if r[i], err = t.stored[i].value(c.Type, cells[i]); err != nil {
			return nil, fmt.Errorf("column %s: %w", c.Name, err)
		}
	}
	return r, nil
}

func isSameText(a, b any) bool {
	switch a := a.(type) {
	case string:
		return a == b
	case []byte:
		b, isBytes := b.([]byte)
		return isBytes && bytes.Equal(a, b)
	}
	return false
}

// value converts a cell of the log to the value that a read gives.
func (s *storedColumn) value(t row.Type, raw any) (row.Value, error) {
	switch v := raw.(type) {
	case nil, float32, float64:
		return value(t, v)
	case string:
		return s.textValue(t, strings.Clone(v)) // v is a part of the whole event.
	case []byte:
		return s.textValue(t, string(v))
	}
	switch n := reflect.ValueOf(raw); {
	case n.CanUint():
		return value(t, n.Uint())
	case n.CanInt():
		return s.integerValue(t, n.Int())
	}
	return row.Value{}, errors.New("the log has only a part of the value")
}

func (s *storedColumn) integerValue(t row.Type, n int64) (row.Value, error) {
	switch {
	case s.labels != nil:
		label := "" // A lax server stores position 0 for an unknown label.
		if n > 0 && int(n) <= len(s.labels) {
			label = s.labels[n-1]
		}
		return labelValue(t, label)
	case s.members != nil:
		var present []string
		for i, member := range s.members {
			if n>>i&1 != 0 {
				present = append(present, member)
			}
		}
		return labelValue(t, strings.Join(present, ","))
	case s.unsignedBits > 0:
		unused := 64 - s.unsignedBits
		return value(t, uint64(n)<<unused>>unused)
	}
	return integerValue(t, n)
}

// labelValue converts labels from the catalog, unless that may have misspelled them.
func labelValue(t row.Type, text string) (row.Value, error) {
	if strings.Contains(text, lostCharacter) {
		return row.Value{}, errors.New("the catalog does not show its label")
	}
	return textValue(t, text)
}

func (s *storedColumn) textValue(t row.Type, text string) (row.Value, error) {
	if len(text) < s.width {
		text += strings.Repeat("\x00", s.width-len(text))
	}
	switch {
	case t.Name == "uuid":
		text = fmt.Sprintf("%x-%x-%x-%x-%x", text[:4], text[4:6], text[6:8], text[8:10], text[10:])
	case t.Name == "inet4", t.Name == "inet6":
		address, _ := netip.AddrFromSlice([]byte(text)) // The width is that of an address.
		text = address.String()
	case s.charset == "latin1":
		text = fromLatin1(text)
	case s.charset == "ascii":
		text = fromASCII(text)
	}
	return textValue(t, text)
}

// fromASCII replaces the other bytes that MariaDB lets such a column hold, as a read does.
func fromASCII(text string) string {
	out := []byte(text)
	for i, b := range out {
		if b >= utf8.RuneSelf {
			out[i] = '?'
		}
	}
	return string(out)
}

// windows1252 has the characters of the bytes 0x80 to 0x9F in what MySQL calls latin1.
var windows1252 = []rune("€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ")

func fromLatin1(text string) string {
	var out strings.Builder
	for _, b := range []byte(text) {
		if b >= 0x80 && b < 0xA0 {
			out.WriteRune(windows1252[b-0x80])
		} else {
			out.WriteRune(rune(b))
		}
	}
	return out.String()
}
