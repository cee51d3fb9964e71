package rowedit

import (
	"encoding/json"
	"errors"
)

// ErrMismatch means that a change was made for another value.
var ErrMismatch = errors.New("rowedit: the change does not fit the value")

// Change is a decoded change of an object or an array.
type Change struct {
	Set   map[string]json.RawMessage `json:"set"`
	In    map[string]Change          `json:"in"`
	Items []Item                     `json:"items"`
}

// Item is a new element, or Count earlier elements from the index From on.
type Item struct {
	Put         json.RawMessage
	From, Count int
	Change      *Change // of the one earlier element, or nil
}

// UnmarshalJSON implements [json.Unmarshaler].
func (item *Item) UnmarshalJSON(text []byte) error {
	if text[0] == '[' {
		var run [2]int
		err := json.Unmarshal(text, &run)
		*item = Item{From: run[0], Count: run[1]}
		return err
	}
	var object struct {
		Change
		Put  json.RawMessage `json:"put"`
		From int             `json:"from"`
	}
	err := json.Unmarshal(text, &object)
	*item = Item{Put: object.Put}
	if object.Put == nil {
		*item = Item{From: object.From, Count: 1, Change: &object.Change}
	}
	return err
}

// Apply returns the value that the change makes of a valid JSON text.
func (c Change) Apply(before []byte) ([]byte, error) {
	if c.Items != nil {
		return c.applyToArray(before)
	}
	members, ok := membersOf(before)
	if !ok {
		return nil, ErrMismatch
	}
	after := append(make([]byte, 0, len(before)), '{')
	applied := 0
	for _, m := range members {
		name := m.name[1 : len(m.name)-1]
		if value, found := c.Set[string(name)]; found {
			m.value = value
			applied++
		} else if inner, found := c.In[string(name)]; found {
			value, err := inner.Apply(m.value)
			if err != nil {
				return nil, err
			}
			m.value = value
			applied++
		}
		after = appendMember(after, m.name, m.value)
	}
	if applied != len(c.Set)+len(c.In) {
		return nil, ErrMismatch
	}
	return append(after, '}'), nil
}

func (c Change) applyToArray(before []byte) ([]byte, error) {
	old, ok := split(before, '[')
	if !ok {
		return nil, ErrMismatch
	}
	elements, err := Expand(c.Items, old)
	if err != nil {
		return nil, err
	}
	after := append(make([]byte, 0, len(before)), '[')
	for _, element := range elements {
		after = append(separate(after), element...)
	}
	return append(after, ']'), nil
}

// Expand returns the elements that items make of earlier ones. Items may use no more earlier
// elements than there are, so a short list cannot make a huge array.
func Expand[Text ~[]byte](items []Item, old []Text) ([]Text, error) {
	var elements []Text
	unused := len(old)
	for _, item := range items {
		switch {
		case item.Put != nil:
			elements = append(elements, Text(item.Put))
		case item.From < 0 || item.Count < 0 || item.Count > unused || item.From > len(old)-item.Count:
			return nil, ErrMismatch
		case item.Change == nil:
			elements = append(elements, old[item.From:item.From+item.Count]...)
		default:
			element, err := item.Change.Apply(old[item.From])
			if err != nil {
				return nil, err
			}
			elements = append(elements, element)
		}
		unused -= item.Count
	}
	return elements, nil
}
