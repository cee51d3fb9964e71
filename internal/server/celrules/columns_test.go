package celrules_test

import (
	"reflect"
	"testing"

	"github.com/tidewire/tidewire/internal/server/celrules"
)

func TestColumnsRead(t *testing.T) {
	for policy, want := range map[string][]string{
		`row.owner == actor.id`:                     {"owner"},
		`has(row.a) && row.?b.orValue("") == "x"`:   {"a", "b"},
		`row.labels.split(",").exists(l, l == "x")`: {"labels"},
		`actor.id == "row.owner"`:                   {},
		`[row].exists(r, r.owner == row.a)`:         nil,
		`row.`:                                      nil,
	} {
		if got := celrules.ColumnsRead(policy); !reflect.DeepEqual(got, want) {
			t.Errorf("ColumnsRead(%s) = %#v, want %#v", policy, got, want)
		}
	}
}
