package rowedit

import "strconv"

// Items writes the items of an array, and joins neighbouring earlier elements into runs. The zero
// value is an empty list.
type Items struct {
	text         []byte
	start, count int // the run that has not been written yet
}

// Keep adds the earlier element at an index.
func (w *Items) Keep(index int) {
	if index != w.start+w.count {
		w.flush()
		w.start = index
	}
	w.count++
}

// Put adds a new element.
func (w *Items) Put(value []byte) {
	w.flush()
	w.text = append(separate(w.text), `{"put":`...)
	w.text = append(w.text, value...)
	w.text = append(w.text, '}')
}

// Change adds the earlier element at an index, with a change. It adds the value instead if the
// change is nil or no shorter.
func (w *Items) Change(index int, value, change []byte) {
	if change == nil || len(change) >= len(value) {
		w.Put(value)
		return
	}
	w.flush()
	w.text = append(separate(w.text), `{"from":`...)
	w.text = strconv.AppendInt(w.text, int64(index), 10)
	w.text = append(w.text, ',')
	w.text = append(w.text, change[1:]...)
}

func (w *Items) flush() {
	if w.text == nil {
		w.text = []byte{'['}
	}
	if w.count == 0 {
		return
	}
	w.text = append(separate(w.text), '[')
	w.text = strconv.AppendInt(w.text, int64(w.start), 10)
	w.text = append(w.text, ',')
	w.text = strconv.AppendInt(w.text, int64(w.count), 10)
	w.text = append(w.text, ']')
	w.count = 0
}

// End returns the items as a JSON array. Nothing may be added afterwards.
func (w *Items) End() []byte {
	w.flush()
	return append(w.text, ']')
}

// AsChange is [Items.End] for the change of an array.
func (w *Items) AsChange() []byte {
	change := append([]byte(`{"items":`), w.End()...)
	return append(change, '}')
}
