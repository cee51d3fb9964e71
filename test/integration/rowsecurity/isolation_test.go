package rowsecurity_test

import (
	"fmt"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/wire"
)

// tenants has one user and one document in each of four organizations. %s is the body of my_org().
const tenants = `
CREATE TABLE members (who uuid PRIMARY KEY, org int);
CREATE TABLE docs (id int PRIMARY KEY, org int, title text);
INSERT INTO members SELECT ('00000000-0000-4000-8000-00000000000' || n)::uuid, n FROM generate_series(1, 4) n;
INSERT INTO docs SELECT n, n FROM generate_series(1, 4) n;
CREATE FUNCTION stored_org() RETURNS int STABLE LANGUAGE sql AS $$ SELECT org FROM members WHERE who = auth.uid() $$;
CREATE FUNCTION folded_org() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RETURN stored_org(); END $$;
CREATE FUNCTION my_org() RETURNS int LANGUAGE plpgsql AS $$ BEGIN %s END $$;
ALTER TABLE docs ENABLE ROW LEVEL SECURITY;
CREATE POLICY p ON docs USING (org = my_org());`

func cachedInSetting(local bool) string {
	return fmt.Sprintf(`IF coalesce(current_setting('app.org', true), '') = '' THEN
		PERFORM set_config('app.org', coalesce(stored_org(), 0)::text, %t); END IF;
		RETURN current_setting('app.org');`, local)
}

func TestNoStatePassesFromOneActorToTheNext(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		helper string
		pooled bool
	}{
		"a setting of the transaction":             {helper: cachedInSetting(true)},
		"a setting of the session":                 {helper: cachedInSetting(false)},
		"a setting of the session, with PgBouncer": {helper: cachedInSetting(false), pooled: true},
		"a constant in a function's cached plan":   {helper: "RETURN folded_org();"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			schema := fmt.Sprintf(tenants, test.helper)
			if test.helper != "RETURN folded_org();" {
				schema += "DROP FUNCTION folded_org;"
			}
			d := newDatabase(t, schema)
			options := postgres.Options{URL: d.url, ReplicationURL: d.url, Writes: 1}
			if test.pooled {
				options.URL = testenv.PgBouncer(t, d.url, "transaction")
			}
			same := map[string]query.Include{"same": {Count: "docs", On: map[string]string{"title": "title"}}}
			decl := docs(over("docs", query.Definition{Name: "counted", Columns: []string{}, Include: same}))
			decl.writes = map[string]tidewire.Write{
				"rename": {Entity: "docs", Update: object{"title": "a"}},
				"add":    {Entity: "docs", Insert: object{"id": "$id", "org": "$actor.org"}},
				"sql":    {RowSecurity: true, SQL: []string{"UPDATE docs SET title = 'a' WHERE id < 10 RETURNING id"}},
			}
			s := serve(t, options, decl)
			var users []*user
			var lists, counts []*result
			for n := 1; n <= 4; n++ {
				u := s.user(n, "org", n)
				users = append(users, u)
				lists = append(lists, u.follow("docs", nil))
				counts = append(counts, u.follow("counted", nil))
			}
			want := func(ids ...string) {
				t.Helper()
				for i := range users {
					lists[i].wantIDs(ids[i])
					counts[i].wantIDs(ids[i])
				}
			}
			want("1", "2", "3", "4")
			d.exec("INSERT INTO docs VALUES (5, 1)") // all results look this row up in one round trip
			want("1 5", "2", "3", "4")
			d.exec("INSERT INTO members VALUES ('" + uuid(9) + "', 9)") // all are read again in one snapshot
			want("1 5", "2", "3", "4")
			d.exec("DELETE FROM docs WHERE id = 5")

			for i, u := range users { // the writes share one connection
				own, other := i+1, 1+(i+3)%4
				u.wantWrite("rename", object{"id": other}, wire.CodeRecordGone)
				u.wantWrite("rename", object{"id": own}, ok)
			}
			for i, u := range users {
				if got, want := string(u.wantWrite("sql", object{}, ok).Result), fmt.Sprintf(`[{"id":%d}]`, i+1); got != want {
					t.Errorf("user %d has updated %s, want %s", i+1, got, want)
				}
			}
			for i, u := range users {
				u.wantWrite("add", object{"id": 11 + i}, ok)
			}
			want("1 11", "2 12", "3 13", "4 14")
			if got, want := counts[1].text(), `[{"id":2,"same":1},{"id":12,"same":0}]`; got != want {
				t.Errorf("the includes of user 2 are %s, want %s", got, want)
			}
		})
	}
}

func TestTemporaryTableOfAWriteIsGoneBeforeTheNext(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, fmt.Sprintf(tenants, "RETURN stored_org();")+`
		CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			CREATE TEMPORARY TABLE IF NOT EXISTS caller AS SELECT stored_org() AS org;
			NEW.title := (SELECT org FROM caller);
			RETURN NEW; END $$;
		CREATE TRIGGER stamp BEFORE UPDATE ON docs FOR EACH ROW EXECUTE FUNCTION stamp();`)
	decl := docs()
	decl.writes = map[string]tidewire.Write{"rename": {Entity: "docs", Update: object{"title": "a"}}}
	s := serve(t, postgres.Options{URL: d.url, Writes: 1}, decl)
	for n := 1; n <= 2; n++ {
		s.user(n).wantWrite("rename", object{"id": n}, ok)
	}
	if got := d.exec("SELECT string_agg(title, ' ' ORDER BY id) FROM docs"); got != "1 2" {
		t.Errorf("the trigger has seen the organizations %s, want 1 2", got)
	}
}

// PgBouncer applies a client's time zone with SET, so resetting the session would lose it.
func TestResetKeepsWhatAPoolerHasSet(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "true"))
	pooler := testenv.PgBouncer(t, d.url, "transaction") + "&timezone=Asia/Tokyo"
	decl := docs()
	decl.writes = map[string]tidewire.Write{
		"zone": {RowSecurity: true, SQL: []string{"UPDATE docs SET title = current_setting('TimeZone') WHERE id = $id"}},
	}
	u := serve(t, postgres.Options{URL: pooler, ReplicationURL: d.url, Writes: 1}, decl).user(1)
	u.wantWrite("zone", object{"id": 1}, ok)
	u.wantWrite("zone", object{"id": 2}, ok)
	if got := d.exec("SELECT string_agg(title, ' ' ORDER BY id) FROM docs"); got != "Asia/Tokyo Asia/Tokyo" {
		t.Errorf("the writes had the time zones %s, want Asia/Tokyo twice", got)
	}
}
