package query

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
	"weak"

	"github.com/tidewire/tidewire/internal/db/row"
)

// sharedBound compiles a query over member, and binds it for an actor.
func sharedBound(t *testing.T, where string, actor int) *Bound {
	t.Helper()
	catalog := splitCatalog()
	table, _ := catalog.Table(row.Name{Schema: "main", Table: "member"})
	q, err := CompileWith(Definition{Name: "q", Where: where}, table, catalog)
	if err != nil {
		t.Fatal(err)
	}
	b, err := q.BindShared(actorInput(actor))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func actorInput(id int) Input { return Input{Text: fmt.Sprintf(`{"actor.id":%d}`, id)} }

func TestOnlyEqualPartsAreShared(t *testing.T) {
	const own = "person = $actor.id"
	for _, c := range []struct {
		first, second string
		secondActor   int // the first is 1
		want          bool
	}{
		{own, own, 1, true},
		{own, "person = 1", 2, true},
		{"project IN (1, 2)", "project IN (2, 1, 2)", 2, true},
		{own, own, 2, false},
		{own, "project = $actor.id", 1, false},
		{own, "person <> $actor.id", 1, false},
		{"project IN (1, 2)", "project IN (1, 3)", 1, false},
		{"project NOT IN (1, 2)", "project NOT IN (1, 2, NULL)", 1, false},
		{own + " AND project = 3", own + " OR project = 3", 1, false},
		{own + " AND project = 3", own + " AND project = 3", 2, false},
		{"team LIKE 'a%'", "team LIKE 'b%'", 1, false},
		{"id IN (SELECT issue FROM note)", "id IN (SELECT issue FROM issue_note)", 1, false},
	} {
		a, b := sharedBound(t, c.first, 1), sharedBound(t, c.second, c.secondActor)
		if got := a.where == b.where; got != c.want {
			t.Errorf("%s and %s for actor %d: shared = %t, want %t", c.first, c.second, c.secondActor, got, c.want)
		}
		// Parts with different hashes seldom meet in a slot, so the comparison is tried directly.
		if got := a.where.equals(b.where); a.where.sub == nil && got != c.want {
			t.Errorf("%s and %s for actor %d: equal = %t, want %t", c.first, c.second, c.secondActor, got, c.want)
		}
	}
}

func TestWatchesOfOneActorShareTheirPredicate(t *testing.T) {
	const rule = " IN (SELECT issue FROM note WHERE reader = $actor.id)"
	var watched []*bound
	for _, b := range []*Bound{sharedBound(t, "id"+rule, 1), sharedBound(t, "project"+rule, 1)} {
		watch, err := b.NewSets().Bind(b.Query.Watches()[0])
		if err != nil {
			t.Fatal(err)
		}
		if len(watch.where.kids) > 0 {
			t.Fatal("the parts of the predicate could take each other's slot")
		}
		watched = append(watched, watch.where)
	}
	if watched[0] != watched[1] {
		t.Error("each watch has a predicate of its own")
	}
}

func TestSharedPartsEndWithTheirBounds(t *testing.T) {
	b := sharedBound(t, "person = $actor.id", 4711)
	q, part := b.Query, weak.Make(b.where)
	runtime.GC()
	if part.Value() != nil {
		t.Error("the predicate has outlived its bound")
	}
	runtime.KeepAlive(q)
}

func TestConcurrentActorsKeepTheirOwnValues(t *testing.T) {
	q := sharedBound(t, "person = $actor.id AND project IN (1, 2)", 0).Query
	rowOf := func(person int) row.Row { return row.Row{{}, row.IntValue(int64(person)), row.IntValue(1), {}} }
	var binders sync.WaitGroup
	for range 4 {
		binders.Go(func() {
			for actor := range len(recentParts.slots) {
				b, err := q.BindShared(actorInput(actor))
				if err != nil || b.Match(rowOf(actor)) != True || b.Match(rowOf(actor+1)) != False {
					t.Errorf("the bound of actor %d does not match exactly that actor's row (%v)", actor, err)
					return
				}
			}
		})
	}
	binders.Wait()
}
