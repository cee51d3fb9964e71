package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/rowedit"
)

// tidewireScreen subscribes as the TypeScript client does, with shapes and edits.
type tidewireScreen struct {
	app      application
	user     int
	requests map[string]string   // the subscribe frame of each view
	viewOf   map[string]string   // by qid
	frames   map[string][][]byte // of each view
}

func (tidewireProtocol) newScreen(app application, user int) screenProtocol {
	return &tidewireScreen{app: app, user: user, requests: map[string]string{}, viewOf: map[string]string{}, frames: map[string][][]byte{}}
}

func (t *tidewireScreen) connect(addr string, views []view) (url string, subprotocols, say []string) {
	say = []string{`{"type":"hello","protocol":1}`}
	for _, v := range views {
		say = append(say, t.subscribe(v))
	}
	return "ws://" + addr + "/v1/socket", []string{"tidewire.1", "tidewire.token." + tokenOf(t.user)}, say
}

func (t *tidewireScreen) subscribe(v view) string {
	t.requests[v.id] = fmt.Sprintf(`{"type":"subscribe","sid":%q,"query":%q,"input":%s,"shape":true,"parts":true,"edits":true,"together":true%s}`,
		v.id, v.query, t.app.input(v), t.resumption(v))
	return t.requests[v.id]
}

// resumption returns the members with which a view that has a result asks to continue it.
func (t *tidewireScreen) resumption(v view) string {
	if len(t.frames[v.id]) == 0 {
		return ""
	}
	var last struct {
		Version    int
		Epoch, Sum string
	}
	for _, frame := range t.frames[v.id] {
		_ = json.Unmarshal(frame, &last) // The comparison with the database reports a malformed frame.
	}
	return fmt.Sprintf(`,"orderSum":true,"since":{"offset":%d,"epoch":%q,"sum":%q}`, last.Version, last.Epoch, last.Sum)
}

func (t *tidewireScreen) change(ended, opened []view) (say []string) {
	for _, v := range ended {
		say = append(say, fmt.Sprintf(`{"type":"unsubscribe","sid":%q}`, v.id))
	}
	for _, v := range opened {
		say = append(say, t.subscribe(v))
	}
	return say
}

// firstString returns the value of the first string member of that name in a frame.
func firstString(frame []byte, name string) string {
	_, rest, _ := bytes.Cut(frame, []byte(`"`+name+`":"`))
	return string(upTo(rest, '"'))
}

func (t *tidewireScreen) receive(frame []byte) (update, error) {
	switch firstString(frame, "type") {
	case "snapshot":
		id := t.viewOf[firstString(frame, "qid")]
		t.frames[id] = append(t.frames[id], frame) // It may refer to the earlier rows.
		return update{opened: []string{id}, text: frame, view: id}, nil
	case "patch":
		id := t.viewOf[firstString(frame, "qid")]
		t.frames[id] = append(t.frames[id], frame)
		return update{text: frame, view: id}, nil
	case "subscribed":
		id := firstString(frame, "sid")
		t.viewOf[firstString(frame, "qid")] = id
		if bytes.Contains(frame, []byte(`"recovered":true`)) {
			t.frames[id] = append(t.frames[id], frame)
			return update{opened: []string{id}}, nil
		}
	case "refused", "unsubscribed":
		return t.ended(frame)
	}
	return update{}, nil
}

// ended handles the end of a subscription. Only one that has not begun is tried again, because the
// deliveries to any other would no longer be comparable.
func (t *tidewireScreen) ended(frame []byte) (update, error) {
	var end struct {
		Type, SID, Code string
		RetryAfterMs    int
	}
	if err := json.Unmarshal(frame, &end); err != nil {
		return update{}, err
	}
	switch {
	case end.Code == "":
		delete(t.frames, end.SID)
		delete(t.requests, end.SID)
		return update{}, nil
	case end.Type == "refused" && end.RetryAfterMs > 0:
		return update{reply: t.requests[end.SID], replyAfter: time.Duration(end.RetryAfterMs) * time.Millisecond}, nil
	default:
		return update{}, fmt.Errorf("the server sent %.300s", frame)
	}
}

func (t *tidewireScreen) rows(views []view) ([][]record, error) {
	all := make([][]record, len(views))
	for i, v := range views {
		var r editedResult
		for _, frame := range t.frames[v.id] {
			if err := r.apply(frame); err != nil {
				return nil, fmt.Errorf("%s: %w", v.query, err)
			}
		}
		for _, row := range r.rows {
			var decoded record
			if err := json.Unmarshal(row.text, &decoded); err != nil {
				return nil, err
			}
			all[i] = append(all[i], decoded)
		}
	}
	return all, nil
}

// editedResult follows a snapshot and its patches, with edits and keys of several columns.
type editedResult struct {
	version int
	key     []string
	rows    []keyedRow
}

// keyedRow is a row with its key, both as JSON.
type keyedRow struct {
	key  string
	text json.RawMessage
}

type editOp struct {
	rowedit.Change
	Del, Edit, Put json.RawMessage
	At             int
}

func (r *editedResult) apply(text []byte) error {
	var frame struct {
		Type    string
		Version int
		Offset  int
		Key     []string
		Rows    []json.RawMessage
		Items   []rowedit.Item
		Ops     []editOp
	}
	if err := json.Unmarshal(text, &frame); err != nil {
		return err
	}
	switch {
	case frame.Type == "subscribed": // The server continues the result under its own versions.
		r.version = frame.Offset
		return nil
	case frame.Type == "snapshot":
		var earlier []json.RawMessage
		for _, row := range r.rows {
			earlier = append(earlier, row.text)
		}
		referred, err := rowedit.Expand(frame.Items, earlier)
		if err != nil {
			return err
		}
		*r = editedResult{key: frame.Key}
		for i, row := range append(frame.Rows, referred...) { // A snapshot has either.
			if err := r.put(row, i); err != nil {
				return err
			}
		}
	case frame.Version <= r.version:
		return nil
	case frame.Version > r.version+1:
		return fmt.Errorf("version %d follows %d", frame.Version, r.version)
	}
	r.version = frame.Version
	before := slices.Clone(r.rows)
	for _, op := range frame.Ops {
		if err := r.applyOp(op, before); err != nil {
			return err
		}
	}
	return nil
}

// applyOp applies a step of a patch. An edit refers to the rows before the patch.
func (r *editedResult) applyOp(op editOp, before []keyedRow) error {
	switch {
	case op.Del != nil:
		r.remove(string(op.Del))
		return nil
	case op.Put != nil:
		return r.put(op.Put, op.At)
	}
	i := slices.IndexFunc(before, func(row keyedRow) bool { return row.key == string(op.Edit) })
	if i < 0 {
		return fmt.Errorf("a patch edits the missing row %s", op.Edit)
	}
	edited, err := op.Apply(before[i].text)
	if err != nil {
		return err
	}
	return r.put(edited, op.At)
}

func (r *editedResult) remove(key string) {
	r.rows = slices.DeleteFunc(r.rows, func(row keyedRow) bool { return row.key == key })
}

func (r *editedResult) put(text json.RawMessage, at int) error {
	var columns map[string]json.RawMessage
	if err := json.Unmarshal(text, &columns); err != nil {
		return err
	}
	var values [][]byte
	for _, name := range r.key {
		values = append(values, columns[name])
	}
	key := string(bytes.Join(values, []byte(",")))
	if len(values) > 1 {
		key = "[" + key + "]"
	}
	r.remove(key)
	if at > len(r.rows) {
		return errors.New("a patch puts a row beyond the end of the result")
	}
	r.rows = slices.Insert(r.rows, at, keyedRow{key, text})
	return nil
}
