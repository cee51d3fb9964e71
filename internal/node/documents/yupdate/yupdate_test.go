package yupdate_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
)

// The comparison with Yjs itself is in js/e2e/documents-merge.test.ts. These updates are of
// client 1, in the root type "t".
const (
	abc     = "\x01\x01\x01\x00\x04\x01\x01t\x03abc\x00"
	def     = "\x01\x01\x01\x03\x84\x01\x02\x03def\x00"
	ghi     = "\x01\x01\x01\x06\x84\x01\x05\x03ghi\x00"
	deleteB = "\x00\x01\x01\x01\x01\x01"
	// item is the start of an update with one item, whose kind follows.
	item = "\x01\x01\x01\x00"
	root = "\x01\x01t"
	// paragraph is an array at clock 0 that holds "ab". inserted is a "c" of client 2 after those.
	paragraph       = "\x01\x02\x01\x00\x07" + root + "\x00\x04\x00\x01\x00\x02ab\x00"
	inserted        = "\x01\x01\x02\x00\x84\x01\x02\x01c\x00"
	deleteParagraph = "\x00\x01\x01\x01\x00\x01"
	// Clients 1 and 2 set the key "k" at once.
	setByOne = item + "\x28" + root + "\x01k\x01\x78\x00"
	setByTwo = "\x01\x01\x02\x00\x28" + root + "\x01k\x01\x79\x00"
	// yrsSubdocument has the options gc and encoding.
	yrsSubdocument = item + "\x09" + root + "\x01g\x76\x02\x02gc\x78\x08encoding\x7d\x01\x00"
)

func merge(t testing.TB, updates ...string) *yupdate.Update {
	t.Helper()
	var merged yupdate.Update
	for _, data := range updates {
		u, err := yupdate.Parse([]byte(data))
		if err != nil {
			t.Fatalf("Parse(%q): %v", data, err)
		}
		merged.Add(u)
	}
	return &merged
}

func TestMerge(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name         string
		updates      []string
		want, vector string
	}{
		{"nothing", nil, "\x00\x00", "\x00"},
		{"text is joined in any order", []string{ghi, abc, def, abc}, item + "\x04" + root + "\x09abcdefghi\x00", "\x01\x01\x09"},
		{"a gap is skipped", []string{abc, ghi}, "\x01\x03\x01\x00\x04" + root + "\x03abc\x0a\x03\x84\x01\x05\x03ghi\x00", "\x01\x01\x03"},
		{"deleted text is dropped", []string{deleteB, abc}, "\x01\x03\x01\x00\x04" + root + "\x01a\x81\x01\x00\x01\x84\x01\x01\x01c" + deleteB[1:], "\x01\x01\x03"},
		{
			"another right origin keeps runs apart",
			[]string{abc, "\x01\x01\x01\x03\xc4\x01\x02\x02\x00\x01d\x00"},
			"\x01\x02\x01\x00\x04" + root + "\x03abc\xc4\x01\x02\x02\x00\x01d\x00", "\x01\x01\x04",
		},
		{
			"values are joined",
			[]string{item + "\x08" + root + "\x01\x78\x00", "\x01\x01\x01\x01\x88\x01\x00\x01\x79\x00"},
			item + "\x08" + root + "\x02\x78\x79\x00", "\x01\x01\x02",
		},
		{
			"all that is inside a deleted type is collected",
			[]string{inserted, deleteParagraph, paragraph},
			"\x02\x01\x02\x00\x00\x01" + "\x02\x01\x00\x01" + root + "\x01\x00\x02" + "\x02\x02\x01\x00\x01\x01\x01\x00\x03", "\x02\x02\x01\x01\x03",
		},
		{"the options of Yrs are dropped", []string{yrsSubdocument}, item + "\x09" + root + "\x01g\x76\x01\x02gc\x78\x00", "\x01\x01\x01"},
		{
			"half of a surrogate pair is replaced",
			[]string{item + "\x04" + root + "\x04😀\x00", deleteB},
			"\x01\x02\x01\x00\x04" + root + "\x03\uFFFD\x81\x01\x00\x01" + deleteB[1:], "\x01\x01\x02",
		},
	} {
		merged := merge(t, c.updates...)
		if got := string(merged.Encode()); got != c.want {
			t.Errorf("%s: Encode = %q, want %q", c.name, got, c.want)
		}
		if got := string(merged.EncodeVector()); got != c.vector {
			t.Errorf("%s: EncodeVector = %q, want %q", c.name, got, c.vector)
		}
	}
}

func TestDifferences(t *testing.T) {
	t.Parallel()
	whole := merge(t, abc, def, ghi)
	if got := string(whole.EncodeSince(yupdate.Vector{1: 6})); got != ghi {
		t.Errorf("EncodeSince = %q, want %q", got, ghi)
	}
	if got := string(whole.Without(merge(t, abc, ghi)).Encode()); got != def {
		t.Errorf("Without = %q, want %q", got, def)
	}
}

func TestOnlyDeletionsThatYjsMakesByItselfAreImplied(t *testing.T) {
	t.Parallel()
	const deleteOne, deleteBoth = "\x00\x01\x01\x01\x00\x01", "\x00\x02\x02\x01\x00\x01\x01\x01\x00\x01"
	for _, c := range []struct {
		name     string
		document []string
		update   string
		want     bool
	}{
		{"the losing value", []string{setByOne, setByTwo}, deleteOne, true},
		{"an item in a deleted type", []string{paragraph, inserted, deleteParagraph}, "\x00\x01\x02\x01\x00\x01", true},
		{"all values of a key", []string{setByOne, setByTwo}, deleteBoth, false},
		{"the only value", []string{setByOne}, deleteOne, false},
		{"text", []string{abc}, deleteB, false},
		{"an unknown item", []string{setByTwo}, deleteOne, false},
		{"an insertion", []string{abc}, def, false},
	} {
		if got := merge(t, c.document...).Implies(merge(t, c.update)); got != c.want {
			t.Errorf("%s: Implies = %v, want %v", c.name, got, c.want)
		}
	}
}

func TestAnUpdateIsCompleteIfItHasAllThatItsItemsNeed(t *testing.T) {
	t.Parallel()
	for want, cases := range map[bool][][]string{true: {{abc, def}, {paragraph, inserted}}, false: {{abc, ghi}, {inserted}}} {
		for _, updates := range cases {
			if got := merge(t, updates...).IsComplete(); got != want {
				t.Errorf("IsComplete of %q = %v, want %v", updates, got, want)
			}
		}
	}
}

var invalid = map[string]string{
	"":                                                         "incomplete",
	abc + "\x00":                                               "follow the end",
	abc[:10]:                                                   "exceeds the data",
	"\xff\xff\xff\xff\x07":                                     "exceeds the data",
	item + "\x0b" + root + "\x00":                              "unknown content 11",
	item + "\x07" + root + "\x07\x00":                          "unknown type 7",
	item + "\x04" + root + "\x01\xff\x00":                      "not UTF-8",
	item + "\x04" + root + "\x00\x00":                          "struct is empty",
	item + "\x05" + root + "\x01{\x00":                         "not JSON",
	item + "\x08" + root + "\x01\x01\x00":                      "unknown value tag",
	item + "\x09" + root + "\x01g\x7e\x00":                     "not an object",
	item + "\x84\x01\x00\x01a\x00":                             "its own client",
	item + "\x04\x00\x01\x05\x01a\x00":                         "its own client",
	item + "\x00\xff\xff\xff\xff\x7f\x00":                      "clock is too large",
	"\x00\x01\x01\x01\x00\x00":                                 "deletion is empty",
	"\x02" + abc[1:len(abc)-1] + def[1:]:                       "listed twice",
	item + "\x08" + root + "\x01\x76\x01\x09__proto__\x7e\x00": "__proto__",
	item + "\x08" + root + "\x01" + strings.Repeat("\x75\x01", 65) + "\x7e\x00":                    "nested",
	item + "\x05" + root + "\x82\x01" + strings.Repeat("[", 65) + strings.Repeat("]", 65) + "\x00": "nested",
}

func TestInvalidUpdatesAreRejectedWithTheirCause(t *testing.T) {
	t.Parallel()
	for data, want := range invalid {
		if _, err := yupdate.Parse([]byte(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%q) = %v, want an error with %q", data, err, want)
		}
	}
}

func TestMemoryOfAnUpdateIsBounded(t *testing.T) {
	t.Parallel()
	manyParts := "\x01\x64\x01\x00" + strings.Repeat("\x00\x01\x0a\x01", 50) + "\x00"
	if _, err := yupdate.ParseWithin([]byte(manyParts), 1000); !errors.Is(err, yupdate.ErrTooLarge) {
		t.Errorf("ParseWithin = %v, want ErrTooLarge", err)
	}
}

// FuzzMerge checks that whatever is accepted can be loaded again, in any combination.
func FuzzMerge(f *testing.F) {
	values := item + "\x08" + root + "\x03\x7d\x05\x77\x01x\x76\x01\x01k\x78\x00"
	seeds := []string{abc, def, ghi, deleteB, values, paragraph, inserted, deleteParagraph, yrsSubdocument, item + "\x27" + root + "\x01k\x03\x01p\x00", item + "\x04" + root + "\x05😀a\x00"}
	for _, a := range seeds {
		for _, b := range seeds {
			f.Add([]byte(a), []byte(b))
		}
	}
	for data := range invalid {
		f.Add([]byte(data), []byte(abc))
	}
	f.Fuzz(func(t *testing.T, a, b []byte) {
		inputs := slices.Concat(a, b)
		first, errFirst := yupdate.Parse(a)
		second, errSecond := yupdate.Parse(b)
		if errFirst != nil || errSecond != nil {
			return
		}
		before := len(first.Encode())
		added := first.Add(second)
		encoded := first.Encode()
		if bound := before + added.Growth(); len(encoded) > bound {
			t.Errorf("the result has %d bytes, more than the bound of %d", len(encoded), bound)
		}
		loaded := merge(t, string(encoded), string(added.Encode()), string(first.EncodeSince(yupdate.Vector{1: 1})))
		for _, part := range []*yupdate.Update{first, second} {
			if lost := part.Without(loaded); !lost.IsEmpty() {
				t.Errorf("the result lacks %q", lost.Encode())
			}
		}
		if again := loaded.Encode(); !bytes.Equal(again, encoded) {
			t.Errorf("encoded as %q, and then as %q", encoded, again)
		}
		if !bytes.Equal(inputs, slices.Concat(a, b)) {
			t.Error("an input was changed")
		}
	})
}
