package relations_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/live/batch"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Organization 1 has 2,500 more pages below page 2, and organization 2 as many below page 3. The
// guest 6 has a share of page 1. Person 7 is in a team that has page 2, and person 8 has nothing.
// Some shares and ancestors name no page, and page 5000 has no parent.
const guestDDL = treeDDL + `;
	INSERT INTO page SELECT 1000 + i, 1, 2, '', 0 FROM n UNION ALL SELECT -i, 2, 3, '', 0 FROM n;
	INSERT INTO ancestor SELECT id, id FROM page WHERE title = '' UNION ALL SELECT id, parent FROM page WHERE title = '';
	INSERT INTO page VALUES (5000, 1, NULL, 'lone', 0);
	INSERT INTO share VALUES (6, 1);
	CREATE TABLE team_share (id integer PRIMARY KEY, team integer, page bigint);
	CREATE TABLE teammate (person_id integer, team integer, PRIMARY KEY (person_id, team));
	INSERT INTO team_share VALUES (1, 1, 2), (2, 1, NULL), (3, 2, NULL), (4, NULL, 1);
	INSERT INTO teammate VALUES (7, 1), (6, 2)`

const (
	ownShare  = "EXISTS (SELECT 1 FROM share s WHERE s.page = a.above AND s.person_id = $actor.id)"
	teamShare = "a.above IN (SELECT page FROM team_share WHERE team IN (SELECT team FROM teammate WHERE person_id = $actor.id))"
)

func inherits(test string) string {
	return "EXISTS (SELECT 1 FROM ancestor a WHERE a.page = page.parent AND (" + test + "))"
}

func TestALongListReadsWhatItsUserCanSee(t *testing.T) {
	t.Parallel()
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(guestDDL)
	meter := meterScans(db, "ancestor")
	b := newBoard(t, db, live.Options{Audit: -1}, "page", "ancestor", "share", "team_share", "teammate")
	idOnly := &row.Table{Columns: []row.Column{{Type: row.Type{Kind: row.Int}}}}
	for i, c := range []struct {
		rule    string
		isCheap bool
	}{
		{"id IN " + ownShares + " OR " + inherits(ownShare), true},
		{"id IN " + ownShares + " OR " + inherits(ownShare+" OR "+teamShare), true},
		{"id = 0 OR parent IN (SELECT page FROM ancestor a WHERE a.above <> 3 AND (" + ownShare + " OR " + teamShare + "))", true},
		{"id = 0 OR EXISTS (SELECT 1 FROM ancestor a WHERE a.page = page.parent AND a.page IN " + ownShares + ")", true},
		{"id = 0 OR parent IN (SELECT a.page FROM ancestor a WHERE EXISTS (SELECT 1 FROM share s WHERE s.page = a.above AND s.page <= a.page AND s.person_id = $actor.id))", true},
		{"NOT (id = 0 OR " + inherits(ownShare+" OR "+teamShare) + ")", false},
		{"id = 0 OR " + inherits(ownShare+" OR NOT "+teamShare), false},
		{"id = 0 OR " + inherits(ownShare+" OR a.above = 2"), false},
		{"id = 0 OR " + inherits(strings.Replace(ownShare, "AND", "AND s.person_id < page.id AND", 1)), false},
		{"id NOT IN (SELECT page.id FROM page WHERE page.id = 0 OR " + inherits(ownShare+" OR "+teamShare) + ")", false},
	} {
		name := fmt.Sprint("pages", i)
		check(t,
			b.DeclareEntity(live.Entity{Name: name, From: "page", Visible: c.rule}),
			b.DeclareOver(name, query.Definition{Name: name, Entity: name, Where: "org = $org", Order: "id"}, nil),
		)
		for user := 6; user <= 8; user++ {
			plain := "SELECT id FROM page WHERE org = 1 AND (" + strings.ReplaceAll(c.rule, "$actor.id", fmt.Sprint(user)) + ") ORDER BY id"
			var want string
			var list *live.Entry
			ofSQL := meter.during(func() { want = ids(db.rows(idOnly, query.Statement{SQL: plain})) })
			ofList := meter.during(func() { list = b.open(name, `{"org":1}`, user) })
			b.want(list, want)
			if c.isCheap && (ofList.blocks > 3*max(ofSQL.blocks, 10) || user != 7 && ofList.rows > 100) {
				t.Errorf("under %s, the list of %d took %+v of the ancestors, and plain SQL %+v", c.rule, user, ofList, ofSQL)
			}
		}
	}

	// One statement serves several users, with a long list and a short one.
	q := must(b.Compiled(t.Context(), "pages1"))
	bounds := []*query.Bound{
		bind(q, `{"org":1}`, claimsOf(6)), bind(q, `{"org":9}`, claimsOf(6)), bind(q, `{"org":1}`, claimsOf(7)),
	}
	counts := make([]int, len(bounds))
	count := rowstream.Sink{Take: func(i int, _ row.Row) error {
		counts[i]++
		return nil
	}}
	together := meter.during(func() {
		check(t, db.Read(t.Context(), func(s feed.Snapshot) error {
			statements, err := batch.Select(t.Context(), s, q.Table, bounds, 5000, count)
			if statements != 1 {
				t.Errorf("the lists took %d statements", statements)
			}
			return err
		}))
	})
	if !slices.Equal(counts, []int{6, 0, 2505}) || together.blocks > 100 {
		t.Errorf("together, the lists have %v pages, and took %+v", counts, together)
	}

	// Person 7 sees 2,500 pages, of which this list tests one.
	titled := query.Definition{Name: "titled", Entity: "pages1", Where: "org = $org AND title = $title"}
	check(t, b.DeclareOver("pages1", titled, nil))
	read := meter.during(func() { b.want(b.open("titled", `{"org":1,"title":"topic1"}`, 7), "20") })
	if read.rows > 100 {
		t.Errorf("a short list took %+v of the ancestors", read)
	}
}

// Users see only a file's name. The rules, the order and the include read further columns, and
// nothing reads its data.
func TestAListReadsNoColumnThatItDoesNotNeed(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		const size = 10_000
		db.exec(`CREATE TABLE folder (id integer PRIMARY KEY, person_id integer);
			CREATE TABLE doc (id integer PRIMARY KEY, folder_id integer, owner integer, place integer, name varchar(20), data varchar(10000));
			INSERT INTO folder VALUES (1, 1)`)
		db.exec(fmt.Sprintf("INSERT INTO doc VALUES (1, 1, 1, 2, 'a', '%s'), (2, 1, 1, 1, 'b', '%[1]s')", strings.Repeat("x", size)))
		meter := &metered{Database: db.Database}
		db.Database = meter
		b := newBoard(t, db, live.Options{Audit: -1}, "folder", "doc")
		shown := []string{"id", "name"}
		check(t,
			b.DeclareEntity(live.Entity{Name: "folder", From: "folder"}),
			b.DeclareEntity(live.Entity{Name: "own", From: "doc", Visible: "owner = $actor.id"}),
			b.DeclareEntity(live.Entity{Name: "filed", From: "doc", Visible: "folder_id IN (SELECT id FROM folder WHERE person_id = $actor.id)"}),
		)
		var lists []*live.Entry
		for _, def := range []query.Definition{
			{Name: "plain", Entity: "own"},
			{Name: "first", Entity: "own", Limit: 2},
			{Name: "shared", Entity: "filed", Where: "folder_id = 1"},
			{Name: "nested", Entity: "filed", Include: map[string]query.Include{"folder": {One: "folder", By: "folder_id"}}},
		} {
			def.Columns, def.Order = shown, "place"
			check(t, b.DeclareOver(def.Entity, def, nil))
			list := b.open(def.Name, "", 1)
			b.want(list, "2 1")
			b.takeFrames(list)
			lists = append(lists, list)
		}
		b.write(lists, "UPDATE doc SET data = 'new' WHERE id = 1")
		for _, list := range lists {
			if frames := b.takeFrames(list); len(frames) > 0 {
				t.Errorf("a change of the data sends %+v", frames)
			}
		}
		b.write(lists, "UPDATE doc SET place = 3 WHERE id = 2")
		for _, list := range lists {
			b.want(list, "1 2")
		}
		if meter.bytes.Load() >= size {
			t.Errorf("the lists have read %d bytes", meter.bytes.Load())
		}
	})
}
