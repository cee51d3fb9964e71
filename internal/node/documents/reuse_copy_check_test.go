package documents

import (
	"testing"

	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
)

func TestStampsKeepTheirStoredForm(t *testing.T) {
	t.Parallel()
	s := stamps(1_800_000_000_000)
	if id, length := s.id(7), s.length(); id != 913581081 || length != 1074548736 {
		t.Errorf("the stamp has the id %d and the length %d, which devices do not have", id, length)
	}
}

func TestCopyAddsOnlyTheItemsOfNewAuthors(t *testing.T) {
	t.Parallel()
	const template, editor, own, other, third = 1, 2, 3, 4, 5
	const present, earlier = stamps(2000), stamps(1000)
	type updates = []*yupdate.Update
	item := func(client, clock byte, place ...byte) *yupdate.Update {
		data := append([]byte{1, 1, client, clock}, place...)
		update, err := yupdate.Parse(append(data, 1, 'x', 0))
		if err != nil {
			t.Fatal(err)
		}
		return update
	}
	alone := func(client byte) *yupdate.Update { return item(client, 0, 4, 1, 1, 't') }
	after := func(client, clock, origin byte) *yupdate.Update { return item(client, clock, 0x84, origin, 0) }
	state := alone(template).Union(alone(editor)).Union(present.of(editor))
	for name, c := range map[string]struct {
		parts updates
		want  bool
	}{
		"the page's own first edit":         {updates{alone(own)}, true},
		"an unknown author":                 {updates{alone(own), alone(other)}, false},
		"a stamp in the copy":               {updates{alone(other), present.of(other)}, true},
		"a stamp of an earlier row":         {updates{alone(other), earlier.of(other)}, false},
		"more of an editor":                 {updates{after(editor, 1, editor)}, true},
		"more of the template":              {updates{after(template, 1, template)}, false},
		"next to the template":              {updates{after(other, 0, template)}, false},
		"before an editor's item":           {updates{item(other, 0, 0x44, editor, 0)}, true},
		"inside an editor's type":           {updates{item(other, 0, 4, 0, editor, 0)}, true},
		"a chain from an editor":            {updates{after(other, 0, editor), after(third, 0, other)}, true},
		"a cycle":                           {updates{after(other, 0, third), after(third, 0, other)}, false},
		"only later next to an editor":      {updates{alone(other), after(other, 1, editor)}, false},
		"after a gap":                       {updates{after(other, 1, editor)}, false},
		"after a collected beginning":       {updates{yupdate.Collected(other, 1), after(other, 1, editor)}, true},
		"an author of whom nothing is left": {updates{yupdate.Collected(other, 9)}, true},
	} {
		var update yupdate.Update
		for _, part := range c.parts {
			update.Add(part)
		}
		check := copyCheck{stamps: present, stamped: map[uint64]bool{}, own: new(uint64(own))}
		check.admitsVector([]byte{0}, state)
		if got := check.screen(offer{update: &update, writes: true}, state) != nil; got != c.want {
			t.Errorf("%s: admitted = %v, want %v", name, got, c.want)
		}
	}
}
