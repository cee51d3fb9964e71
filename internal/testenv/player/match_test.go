package player

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestOnlyAddedFieldsMatchARecording(t *testing.T) {
	for _, c := range []struct {
		name, recorded, current string
		want                    []Difference
	}{
		{"added field", `{"a":[{"b":1}]}`, `{"a":[{"b":1,"c":2}],"d":3}`, nil},
		{"changed value", `{"a":[{"b":1}]}`, `{"a":[{"b":2}]}`, []Difference{{".a[0].b", `1`, `2`}}},
		{"changed type", `{"a":1}`, `{"a":"1"}`, []Difference{{".a", `1`, `"1"`}}},
		{"object for a number", `{"a":1}`, `{"a":{}}`, []Difference{{".a", `1`, `{}`}}},
		{"removed null", `{"a":null}`, `{}`, []Difference{{".a", `null`, absent}}},
		{"added element", `[1]`, `[1,2]`, []Difference{{"", `[1]`, `[1,2]`}}},
		{"added column", `{"rows":[{"a":{}}]}`, `{"rows":[{"a":{"b":1}}]}`, []Difference{{".rows[0].a.b", absent, `1`}}},
		{"volatile values", `["<epoch-1>","<epoch-2>","7:<epoch-1>","<time>"]`, `["x","y","7:x",5]`, nil},
		{"epoch that changed", `["<epoch-1>","<epoch-1>"]`, `["x","y"]`, []Difference{{"[1]", `"<epoch-1>"`, `"y"`}}},
		{"epoch that stayed", `["<epoch-1>","<epoch-2>"]`, `["x","x"]`, []Difference{{"[1]", `"<epoch-2>"`, `"x"`}}},
		{"timestamps", `["<timestamp>","<timestamp>"]`, `["2024-02-29T12:30:00.5Z","noon"]`, []Difference{{"[1]", `"<timestamp>"`, `"noon"`}}},
		{"stream offsets", `["01_<epoch-1>","02_<epoch-1>","03_<epoch-1>"]`, `["01_x","02_y","04_x"]`, []Difference{
			{"[1]", `"02_<epoch-1>"`, `"02_y"`}, {"[2]", `"03_<epoch-1>"`, `"04_x"`},
		}},
		{"cursors", `["<cursor>","<cursor>"]`, `["12","x"]`, []Difference{{"[1]", `"<cursor>"`, `"x"`}}},
		{"time as text", `"<time>"`, `"5"`, []Difference{{"", `"<time>"`, `"5"`}}},
	} {
		got := Bindings{}.Compare("", Decode(c.recorded), Decode(c.current), false)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
}
