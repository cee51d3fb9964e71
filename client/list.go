package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// list is the rows of a live query. It is never changed: a patch makes a new one.
type list struct {
	version uint64
	epoch   string
	columns []string // of the primary key
	rows    []json.RawMessage
	keys    []string // of the rows, as canonical JSON
	sums    []uint64 // the checksums of the rows
	sum     uint64   // the sum of sums
}

var (
	errSum = errors.New("client: checksum mismatch")
	errOp  = errors.New("client: the op does not fit the rows")
)

func newList(m *incoming) (list, error) {
	n := len(m.Rows)
	l := list{version: m.Version, epoch: m.Epoch, columns: m.Key.columns, rows: make([]json.RawMessage, 0, n), keys: make([]string, 0, n), sums: make([]uint64, 0, n)}
	if len(l.columns) == 0 {
		return list{}, errors.New("client: the snapshot names no key")
	}
	for _, r := range m.Rows {
		key, err := l.key(r)
		if err != nil {
			return list{}, err
		}
		l.insert(len(l.rows), key, r)
	}
	return l, nil
}

// patched returns the list after a patch, and its ops for the application.
func (l list) patched(m *incoming) (list, []Op, error) {
	before := l
	n := len(l.rows) + len(m.Ops)
	l.rows, l.keys, l.sums = append(make([]json.RawMessage, 0, n), l.rows...), append(make([]string, 0, n), l.keys...), append(make([]uint64, 0, n), l.sums...)
	l.version = m.Version
	ops := make([]Op, 0, len(m.Ops))
	for _, o := range m.Ops {
		if o.Edit != nil {
			edited, err := before.edited(o)
			if err != nil {
				return list{}, nil, err
			}
			o.Put = edited
		}
		if o.Put == nil {
			key, err := row.CanonicalJSON(o.Del)
			if err != nil || !l.remove(string(key)) {
				return list{}, nil, errOp
			}
			ops = append(ops, Op{Key: o.Del})
			continue
		}
		key, err := l.key(o.Put)
		if err != nil {
			return list{}, nil, err
		}
		l.remove(key)
		if o.At < 0 || o.At > len(l.rows) {
			return list{}, nil, errOp
		}
		l.insert(o.At, key, o.Put)
		ops = append(ops, Op{Key: json.RawMessage(key), Row: o.Put, At: o.At})
	}
	return l, ops, nil
}

// edited returns the row that an edit makes of the list's row with its key.
func (l *list) edited(o incomingOp) (json.RawMessage, error) {
	key, err := row.CanonicalJSON(o.Edit)
	i := slices.Index(l.keys, string(key))
	if err != nil || i < 0 {
		return nil, errOp
	}
	return o.Apply(l.rows[i])
}

func (l *list) insert(at int, key string, r json.RawMessage) {
	sum := checksum(r)
	l.rows, l.keys, l.sums = slices.Insert(l.rows, at, r), slices.Insert(l.keys, at, key), slices.Insert(l.sums, at, sum)
	l.sum += sum
}

func (l *list) remove(key string) bool {
	i := slices.Index(l.keys, key)
	if i < 0 {
		return false
	}
	l.sum -= l.sums[i]
	l.rows, l.keys, l.sums = slices.Delete(l.rows, i, i+1), slices.Delete(l.keys, i, i+1), slices.Delete(l.sums, i, i+1)
	return true
}

// key returns the primary key of a row as canonical JSON.
func (l *list) key(r json.RawMessage) (string, error) {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(r, &members); err != nil {
		return "", fmt.Errorf("client: a row: %w", err)
	}
	var key []byte
	for i, c := range l.columns {
		if members[c] == nil {
			return "", fmt.Errorf("client: a row without %q", c)
		}
		key = append(key, "[,"[min(i, 1)])
		key = append(key, members[c]...)
	}
	if len(l.columns) > 1 {
		key = append(key, ']')
	} else {
		key = key[1:]
	}
	key, err := row.CanonicalJSON(key)
	if err != nil {
		return "", fmt.Errorf("client: a row's key: %w", err)
	}
	return string(key), nil
}

func (l *list) digest() string { return fmt.Sprintf("%016x", l.sum) }

func checksum(r json.RawMessage) uint64 { return row.Checksum(row.CanonicalRow(r)) }
