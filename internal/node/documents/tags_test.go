package documents

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/node/rowguard"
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

// The parts of provisional tags are stored on devices.
func TestEncodingOfAProvisionalTagNeverChanges(t *testing.T) {
	t.Parallel()
	own := tagsOfPage("7")
	made := own.provisional().tagAt(time.Unix(1_800_000_000, 0))
	update := made.withParts(rowguard.Identity{Moment: rowscan.Moment{Layout: "a", At: "4294967290:4294967293:"}})
	update.Add(made.valuePart(authorLabel, 5))
	parts := partsOfVector(update.EncodeVector())
	want := map[uint64]uint64{1514982788: 1891762615, 2779984507: 1880191890, 2779984510: 1864475237}
	if !maps.Equal(parts, want) || made.endID() != 432311778 {
		t.Errorf("got the parts %+v and the end %d", parts, made.endID())
	}
	if len(parts.tagsInForce(own)) != 1 || parts.tagsInForce(tagsOfPage("8")) != nil || !withoutRanges(update, isPart).IsEmpty() {
		t.Error("the tag is not recognized in its own document alone")
	}
	for now, want := range map[rowscan.Moment]string{
		{Layout: "a", At: "4294967300:4294967300:"}: "4294967290:4294967290:", // The ids have wrapped around.
		{Layout: "b", At: "4294967300:4294967300:"}: "",
		{Layout: "a", At: "900:900:"}:               "",
	} {
		if got := parts.momentOf(made, now).At; got != want {
			t.Errorf("at %v: got the moment %q, want %q", now, got, want)
		}
	}
}

// BenchmarkTagSearch compares what tags add to a keystroke with the parsing of it.
func BenchmarkTagSearch(b *testing.B) {
	keystroke := []byte("\x01\x01\x09\x05\x84\x09\x04\x01a\x00")
	update, err := yupdate.Parse(keystroke)
	if err != nil {
		b.Fatal(err)
	}
	b.Run("parse", func(b *testing.B) {
		for b.Loop() {
			_, _ = yupdate.Parse(keystroke)
		}
	})
	b.Run("search", func(b *testing.B) {
		m := &member{doc: &document{ownTags: tagsOfPage("7")}}
		for b.Loop() {
			m.checkTagsOfOffer(offer{update: update, writes: true})
			withoutRanges(update, isPart)
		}
	})
}
