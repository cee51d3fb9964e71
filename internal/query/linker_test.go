package query

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

func TestActorParamsWithoutADatabase(t *testing.T) {
	catalog := Catalog{
		Rules: map[string]Rule{
			"member": {Where: "$org = $actor.o.id"},
			"loop":   {Where: "loop() OR member(1)"},
		},
		Entities: map[string]Visibility{"user": {Visible: "$actor.plan = 'pro'"}, "open": {Write: "$actor.w", Update: "$actor.u", UpdateCheck: "$actor.c"}},
		Sets: map[string]Set{
			"whole":    {SQL: "SELECT a FROM t WHERE b = $actor.b -- $actor.c", Unfiltered: true},
			"filtered": {SQL: "SELECT a FROM v"},
		},
	}
	for condition, want := range map[string]string{
		`user_id = member AND "user" = '$actor.x'`:                      "",
		`NOT (a IN ($actor."a", $input) OR b IN $actor.b)`:              "actor.a actor.b",
		`lower(a || $actor.a)::text = ANY(ARRAY[$actor.b])`:             "actor.a actor.b",
		`MEMBER($actor.a) IS TRUE`:                                      "actor.a actor.o.id",
		`loop()`:                                                        "actor.o.id",
		`a IN VISIBLE user OR a IN VISIBLE open`:                        "actor.plan",
		`a IN (SELECT $actor.a FROM user JOIN t ON b = $actor.b)`:       "actor.a actor.b",
		`1 < (SELECT count(*) FROM VISIBLE user WHERE a = $actor.a)`:    "actor.a actor.plan",
		`EXISTS (SELECT FROM t UNION SELECT FROM t WHERE member(org))`:  "actor.o.id",
		`writable IN WRITABLE open AND a IN (SELECT a FROM writable w)`: "actor.c actor.u",
		`a IN SET whole`:     "actor.b",
		`a IN SET filtered`:  "actor.plan",
		`later(a)`:           "error",
		`a IN SET later`:     "error",
		`a IN VISIBLE later`: "error",
		`a =`:                "error",
	} {
		got := "error"
		if q, err := CompileWith(Definition{Visible: condition}, sqlinfo.Undescribed(row.PostgreSQL), catalog); err == nil {
			got = strings.Join(q.ActorParams(), " ")
		}
		if got != want {
			t.Errorf("%s reads %q, want %q", condition, got, want)
		}
	}
}
