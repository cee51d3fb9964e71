package documents

import (
	"slices"
	"testing"
	"time"

	"github.com/tidewire/tidewire/live/row"
)

func tagsOfPage(key string) tagRange {
	return tagRangeOf(row.Name{Table: "edits"}, []row.Value{row.TextValue(key)})
}

func TestTagHasItsTimeAndItsDocument(t *testing.T) {
	t.Parallel()
	own, other := tagsOfPage("7"), tagsOfPage("8")
	for millis := range int64(2000) {
		at := time.UnixMilli(1_800_000_000_000 + millis)
		made := own.newTag(at)
		found := slices.Collect(own.in(made))
		if len(found) != 1 || found[0].madeAt.Before(at) || found[0].madeAt.Sub(at) > tagTick || own.newTag(at.Add(tagTick)).Has(found[0].client) {
			t.Fatalf("at %v: got the tags %v", at, found)
		}
		if inVector := slices.Collect(own.inVector(made.EncodeVector())); !slices.Equal(inVector, found) {
			t.Fatalf("at %v: the vector has %v, want %v", at, inVector, found)
		}
		if slices.Collect(other.in(made)) != nil {
			t.Fatalf("at %v: another document takes the tag for its own", at)
		}
	}
}

// Tags are stored in documents and on devices.
func TestEncodingOfATagNeverChanges(t *testing.T) {
	t.Parallel()
	tag := slices.Collect(tagsOfPage("7").newTag(time.Unix(1_800_000_000, 0)).Authors())[0]
	if tag.Client != 853029847 || tag.Collected != 1596039781 || isStamp(tag.Collected) {
		t.Errorf("got the client %d and the length %d", tag.Client, tag.Collected)
	}
}
