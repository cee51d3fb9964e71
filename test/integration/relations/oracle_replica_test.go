package relations_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/rowedit"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
)

// replica is a client's copy of a result. Applying a frame returns another one.
type replica struct {
	version uint64
	key     []string
	rows    []json.RawMessage
}

// apply applies a frame as strictly as the protocol allows.
func (r replica) apply(qid string, f live.Frame) (replica, error) {
	var frame struct {
		Type, QID, Sum string
		Version        uint64
		Key            []string
		Rows           []json.RawMessage
		Ops            []struct {
			rowedit.Change
			Del, Put, Edit json.RawMessage
			At             int
		}
	}
	if err := json.Unmarshal(f.Payload, &frame); err != nil {
		return r, fmt.Errorf("%w: %s", err, f.Payload)
	}
	if frame.QID != qid || frame.Version != f.Version || f.Snapshot != (frame.Type == "snapshot") {
		return r, fmt.Errorf("frame %d of %s has another's payload: %s", f.Version, qid, f.Payload)
	}
	if r.version > 0 && f.Version != r.version+1 {
		return r, fmt.Errorf("version %d follows %d", f.Version, r.version)
	}
	next := replica{f.Version, r.key, slices.Clone(r.rows)}
	if f.Snapshot {
		next = replica{f.Version, frame.Key, frame.Rows}
	}
	for _, op := range frame.Ops {
		if op.Edit != nil {
			var err error
			if op.Put, err = r.edited(string(op.Edit), op.Change); err != nil {
				return r, fmt.Errorf("%w: %s", err, f.Payload)
			}
		}
		key := string(op.Del)
		if op.Put != nil {
			key = next.keyOf(op.Put)
		}
		before := len(next.rows)
		next.rows = slices.DeleteFunc(next.rows, func(held json.RawMessage) bool { return next.keyOf(held) == key })
		switch {
		case op.Put == nil && len(next.rows) == before:
			return r, fmt.Errorf("the patch deletes a row that the client lacks: %s", f.Payload)
		case op.At > len(next.rows):
			return r, fmt.Errorf("the patch puts a row behind the end: %s", f.Payload)
		case op.Put != nil:
			next.rows = slices.Insert(next.rows, op.At, op.Put)
		}
	}
	var sum uint64
	for _, held := range next.rows {
		sum += row.Checksum(must(row.CanonicalJSON(held)))
	}
	if got := fmt.Sprintf("%016x", sum); got != frame.Sum {
		return r, fmt.Errorf("the checksum of %s is %s after %s", next.rows, got, f.Payload)
	}
	return next, nil
}

func (r replica) edited(key string, change rowedit.Change) (json.RawMessage, error) {
	at := slices.IndexFunc(r.rows, func(held json.RawMessage) bool { return r.keyOf(held) == key })
	if at < 0 {
		return nil, rowedit.ErrMismatch
	}
	return change.Apply(r.rows[at])
}

func (r replica) keyOf(object json.RawMessage) string {
	var members map[string]json.RawMessage
	must(0, json.Unmarshal(object, &members))
	var cells []string
	for _, name := range r.key {
		cells = append(cells, string(members[name]))
	}
	if len(cells) == 1 {
		return cells[0]
	}
	return "[" + strings.Join(cells, ",") + "]"
}

// text returns the rows as [comparableJSON] does.
func (r replica) text(engine row.Engine) string {
	return comparableJSON(engine, must(json.Marshal(append([]json.RawMessage{}, r.rows...))))
}

// comparableJSON returns JSON with sorted members, and with strings in place of numbers.
func comparableJSON(engine row.Engine, raw []byte) string {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	var value any
	must(0, decoder.Decode(&value))
	return string(must(json.Marshal(scalarsAsText(engine, value))))
}

func scalarsAsText(engine row.Engine, value any) any {
	switch value := value.(type) {
	case []any:
		for i, element := range value {
			value[i] = scalarsAsText(engine, element)
		}
	case map[string]any:
		for name, member := range value {
			value[name] = scalarsAsText(engine, member)
		}
	case json.Number:
		return value.String()
	case string:
		if engine == row.SQLite { // JSON does not tell the float 2.0 from the integer 2
			return strings.TrimSuffix(value, ".0")
		}
		if engine == row.MySQL && strings.Contains(value, ".") { // Its oracle has no decimals.
			return strings.TrimSuffix(strings.TrimRight(value, "0"), ".")
		}
	}
	return value
}
