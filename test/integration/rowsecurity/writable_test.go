package rowsecurity_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// wiki has pages that the members of a team read. User 1 edits team 1 and views team 2, and user 2
// edits team 2. No client role may use the schema private. Sequences outlast a rollback, so fired
// counts every trigger that has run outside the oracle.
const wiki = `
CREATE TABLE members (team int, who uuid, role text, PRIMARY KEY (team, who));
CREATE TABLE pages (id int PRIMARY KEY, team int, frozen boolean NOT NULL DEFAULT false, touched timestamptz, edited_by uuid);
CREATE TABLE notes (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, page int);
CREATE TABLE edits (n bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, page int NOT NULL REFERENCES pages ON DELETE CASCADE, data bytea NOT NULL);
ALTER TABLE members ENABLE ROW LEVEL SECURITY;
ALTER TABLE pages ENABLE ROW LEVEL SECURITY;
CREATE SCHEMA private;
CREATE FUNCTION is_member(wanted int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
	SELECT EXISTS (SELECT 1 FROM members WHERE team = wanted AND who = auth.uid()) $$;
CREATE FUNCTION private.is_editor(wanted int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
	SELECT EXISTS (SELECT 1 FROM members WHERE team = wanted AND who = auth.uid() AND role = 'editor') $$;
CREATE FUNCTION private.edits(wanted int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$ DECLARE m record; BEGIN
	FOR m IN SELECT role FROM members WHERE team = wanted AND who = auth.uid() LOOP RETURN m.role = 'editor'; END LOOP;
	RETURN false; END $$;
CREATE FUNCTION may_edit(wanted int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$ SELECT private.edits(wanted) $$;
CREATE SEQUENCE fired;
CREATE FUNCTION note_editor() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	IF current_setting('test.oracle', true) IS NULL THEN PERFORM nextval('fired'); END IF;
	IF TG_OP = 'DELETE' THEN RETURN old; END IF;
	new.edited_by = auth.uid(); RETURN new; END $$;
CREATE TRIGGER note_editor BEFORE UPDATE OR DELETE ON pages FOR EACH ROW EXECUTE FUNCTION note_editor();
CREATE POLICY reads ON pages FOR SELECT USING (is_member(team));
INSERT INTO members VALUES (1, '00000000-0000-4000-8000-000000000001', 'editor'), (2, '00000000-0000-4000-8000-000000000001', 'viewer'),
	(2, '00000000-0000-4000-8000-000000000002', 'editor');
INSERT INTO pages (id, team, frozen) VALUES (1, 1, false), (2, 2, false), (3, 2, true), (4, 3, false);
`

var pageIDs = []int{1, 2, 3, 4}

func wikiDeclarations(write string) declarations {
	guard := &tidewire.RowGuard{Entity: "pages", Write: write}
	editable := over("pages", query.Definition{Where: "id IN WRITABLE pages", Order: "id"})
	editable.Name = "editable"
	return declarations{
		entities: []tidewire.Entity{secured("pages")},
		queries:  []tidewire.Query{editable},
		channels: map[string]*tidewire.RowGuard{"page.{id}": guard},
		more: func(n *tidewire.Node) {
			check(n.Document("page.{id}", tidewire.DocumentOptions{Guard: tidewire.Public, Row: guard, Updates: "edits", Touch: "touched"}))
			check(n.Mutation(tidewire.Mutation{
				Name: "note", Guard: tidewire.Public, Require: "$id IN WRITABLE pages",
				Write: &tidewire.Write{SQL: []string{"INSERT INTO notes (page) VALUES ($id)"}},
			}))
		},
	}
}

// changeable returns the pages that a statement changes when a user runs it.
func (d *database) changeable(u *user, statement string) []int {
	role := "anon"
	if u.claims["sub"] != nil {
		role = "authenticated"
	}
	begin := fmt.Sprintf("BEGIN; SET LOCAL test.oracle = on; SET LOCAL ROLE %s; SET LOCAL request.jwt.claims = '%s';", role, must(json.Marshal(u.claims)))
	return slices.DeleteFunc(slices.Clone(pageIDs), func(id int) bool {
		defer d.exec("ROLLBACK")
		_, changed, _ := run(d.owner, fmt.Sprint(begin, statement, " WHERE id = ", id)) // an error changes nothing
		return changed == 0
	})
}

func (u *user) publishes(id int) bool {
	_, err := u.Publish(u.t.Context(), fmt.Sprint("page.", id), "x", client.PublishOptions{})
	if refused, ok := errors.AsType[*wire.Error](err); err != nil && (!ok || refused.Code != wire.CodeTopicForbidden) {
		u.t.Errorf("publishing to page %d: %v", id, err)
	}
	return err == nil
}

func (s *server) can(u *user, operation tidewire.Operation) func(id int) bool {
	actor := tidewire.Actor{Claims: u.claims}
	actor.ID, _ = u.claims["sub"].(string)
	return func(id int) bool { return must(s.Can(context.Background(), actor, operation, "pages", id)) }
}

// The results and the channels stay open while the policies, the members and the rows change.
func TestWritableFollowsWhatPostgreSQLLetsAUserUpdate(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, wiki)
	d.exec("SET test.oracle = on")
	s := d.serve(wikiDeclarations("id IN WRITABLE pages"))
	users := []*user{s.user(1)}
	if testenv.Long() {
		users = append(users, s.user(0), s.user(2))
	}
	var results []*result
	for _, u := range users {
		results = append(results, u.follow("editable", nil))
	}
	replace := func(update string) string {
		using, _, _ := strings.Cut(update, " WITH CHECK")
		return "DROP POLICY IF EXISTS updates ON pages; DROP POLICY IF EXISTS deletes ON pages;" +
			"CREATE POLICY updates ON pages FOR UPDATE " + update + "; CREATE POLICY deletes ON pages FOR DELETE " + using
	}
	const swapRoles = "UPDATE members SET role = CASE role WHEN 'editor' THEN 'viewer' ELSE 'editor' END WHERE team = 2"
	for _, step := range []struct{ change, first string }{
		{"SELECT", "[]"},
		{replace("USING (private.is_editor(team))"), "[1]"},
		{swapRoles, "[1 2 3]"},
		{replace("USING (true) WITH CHECK (private.is_editor(team) AND NOT frozen)"), "[1 2]"},
		// From here on, the policies cannot be translated.
		{replace("USING (private.edits(team) AND NOT frozen)"), "[1 2]"},
		{swapRoles, "[1]"},
		{"UPDATE pages SET frozen = NOT frozen WHERE id IN (1, 3)", "[]"},
		{replace("USING (true) WITH CHECK (may_edit(team))"), "[1]"},
		{swapRoles, "[1 2 3]"},
		{"CREATE POLICY thawed ON pages AS RESTRICTIVE FOR UPDATE TO authenticated USING (true) WITH CHECK (NOT frozen)", "[2 3]"},
		{"ALTER POLICY reads ON pages USING (may_edit(team) AND id <> 2)", "[3]"},
		{"REVOKE UPDATE, DELETE ON pages FROM authenticated", "[]"},
	} {
		d.exec(step.change)
		check(s.RefreshRowSecurity(t.Context()))
		for i, u := range users {
			updated, deleted := d.changeable(u, "UPDATE pages SET touched = touched"), d.changeable(u, "DELETE FROM pages")
			if i == 0 && fmt.Sprint(updated) != step.first {
				t.Fatalf("after %q, PostgreSQL lets the first user update %v, want %s", step.change, updated, step.first)
			}
			results[i].awaitIDs(strings.Trim(fmt.Sprint(updated), "[]"))
			notes := func(id int) bool {
				verdict, _, _ := u.write("note", object{"id": id})
				return verdict == ok
			}
			for way, c := range map[string]struct {
				allows func(id int) bool
				want   []int
			}{
				"require": {notes, updated}, "channel": {u.publishes, updated},
				"can update": {s.can(u, "update"), updated}, "can delete": {s.can(u, "delete"), deleted},
			} {
				if got := slices.DeleteFunc(slices.Clone(pageIDs), func(id int) bool { return !c.allows(id) }); !slices.Equal(got, c.want) {
					t.Errorf("after %q, %s allows %v the pages %v, want %v", step.change, way, u.claims, got, c.want)
				}
			}
		}
	}
	if fired := d.exec("SELECT is_called FROM fired"); fired != "f" {
		t.Error("a question has fired a trigger")
	}
}

func TestEvaluatedWritableWaitsForNoWriterAndDeniesWhatItCannotDecide(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, wiki+"CREATE POLICY updates ON pages FOR UPDATE USING (private.edits(team))")
	s := d.serve(wikiDeclarations("id IN WRITABLE pages"))
	u := s.user(1)
	editable := u.follow("editable", nil)
	editable.wantIDs("1")

	d.exec("BEGIN; SELECT FROM pages FOR UPDATE")
	if !u.publishes(1) || !s.can(u, "update")(1) {
		t.Error("a locked page is not writable")
	}
	d.exec("ROLLBACK")

	d.exec("ALTER POLICY updates ON pages USING (true) WITH CHECK (private.edits(team))")
	findings := s.plan("pages").Findings
	if len(findings) == 0 || !strings.Contains(findings[0].Message, "permission denied for schema private") {
		t.Errorf("the findings are %v, want one about the schema private", findings)
	}
	editable.awaitIDs("")
	if u.publishes(1) || s.can(u, "update")(1) {
		t.Error("a page is writable although WITH CHECK cannot be decided")
	}

	d.exec("GRANT USAGE ON SCHEMA private TO authenticated, anon")
	if findings := s.plan("pages").Findings; len(findings) > 0 {
		t.Errorf("after the fix, the findings are %v", findings)
	}
	editable.awaitIDs("1")
}

func TestWritableFollowsHandWrittenRules(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, wiki)
	const mine = "team IN (SELECT team FROM members WHERE who = $actor.id"
	decl := wikiDeclarations("id IN WRITABLE pages")
	decl.entities = []tidewire.Entity{{
		Name: "pages", From: "pages", Visible: mine + ")", Write: "FALSE", Update: mine + " AND role = 'editor')", UpdateCheck: "NOT frozen", Unfiltered: true,
	}}
	decl.writes = map[string]tidewire.Write{"touch": {Entity: "pages", Update: object{"touched": nil}}}
	u := d.serve(decl).user(1)
	editable := u.follow("editable", nil)
	for _, step := range [][2]string{
		{"SELECT", "1"},
		{"UPDATE members SET role = 'editor'", "1 2"},
		{"UPDATE pages SET frozen = NOT frozen", "3"},
		{"DELETE FROM members WHERE team = 2", ""},
	} {
		d.exec(step[0])
		editable.wantIDs(step[1])
		for _, id := range pageIDs {
			verdict, _, _ := u.write("touch", object{"id": id})
			if want := strings.Contains(step[1], fmt.Sprint(id)); want != (verdict == ok) || want != u.publishes(id) {
				t.Errorf("after %q, an update of page %d is %s, and the channel allows it: %t", step[0], id, verdict, u.publishes(id))
			}
		}
	}
}

func TestWriteRuleReadsATranslatedUpdatePolicy(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, wiki+"CREATE POLICY updates ON pages FOR UPDATE USING (private.is_editor(team))")
	s := d.serve(declarations{
		entities: []tidewire.Entity{secured("pages"), {Name: "notes", From: "notes", Insert: "page IN WRITABLE pages", Writable: []string{"page"}}},
		writes:   map[string]tidewire.Write{"note": {Entity: "notes", Insert: object{"page": "$page"}}},
	})
	u := s.user(1)
	u.wantWrite("note", object{"page": 1}, ok)
	u.wantWrite("note", object{"page": 2}, wire.CodeWriteForbidden)
	d.exec("ALTER POLICY updates ON pages USING (true)")
	check(s.RefreshRowSecurity(t.Context()))
	u.wantWrite("note", object{"page": 2}, ok)
}

// edit sends an update to a page's document in the protocol of y-websocket, and returns once the
// server has read it.
func (s *server) edit(u *user, id int, yjsClient byte) {
	const emptyVector, syncDifference = "\x00\x00\x01\x00", "\x00\x01"
	ctx := u.t.Context()
	conn, _, err := websocket.Dial(ctx, fmt.Sprint(s.url, "/v1/yjs/page.", id), &websocket.DialOptions{HTTPHeader: (&visitor{user: u}).header()})
	check(err)
	u.t.Cleanup(func() { _ = conn.CloseNow() })
	insertsX := []byte{1, 1, yjsClient, 0, 4, 1, 1, 't', 1, 'x', 0}
	check(conn.Write(ctx, websocket.MessageBinary, append([]byte{0, 2, byte(len(insertsX))}, insertsX...)))
	check(conn.Write(ctx, websocket.MessageBinary, []byte(emptyVector)))
	for {
		if _, message, err := conn.Read(ctx); err != nil || strings.HasPrefix(string(message), syncDifference) {
			return
		}
	}
}

// A node that stops touches the rows that are due, which spares these tests the interval.
func TestDocumentFollowsAnEvaluatedPolicyAndIsTouchedAsItsEditor(t *testing.T) {
	t.Parallel()
	for write, want := range map[string]string{
		"id IN WRITABLE pages": "1 " + uuid(1),
		"TRUE":                 "1 " + uuid(1) + ", 2 Tidewire",
	} {
		t.Run(write, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, wiki+"CREATE POLICY updates ON pages FOR UPDATE USING (private.edits(team))")
			t.Run("while it runs", func(t *testing.T) {
				s := (&database{t: t, url: d.url}).serve(wikiDeclarations(write))
				u := s.user(1)
				s.edit(u, 2, 1)
				s.edit(u, 1, 2)
				stored := fmt.Sprint(strings.Count(want, ",") + 1)
				testenv.Eventually(t, "the edits", func() bool { return d.exec("SELECT count(*) FROM edits") == stored })
			})
			got := d.exec("SELECT string_agg(id || ' ' || coalesce(edited_by::text, 'Tidewire'), ', ' ORDER BY id) FROM pages WHERE touched IS NOT NULL")
			if got != want {
				t.Errorf("the touched pages are %q, want %q", got, want)
			}
		})
	}
}

func TestWritableHoldsInEveryPlaceOfAQuery(t *testing.T) {
	t.Parallel()
	for name, helper := range map[string]string{translated: "private.is_editor", evaluated: "private.edits"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, wiki+"INSERT INTO notes (page) VALUES (1), (2), (3), (4); CREATE POLICY updates ON pages FOR UPDATE USING ("+helper+"(team))")
			named := func(name string, q tidewire.Query) tidewire.Query {
				q.Name = name
				return q
			}
			s := d.serve(declarations{
				entities: []tidewire.Entity{secured("pages"), {Name: "notes", From: "notes", Visible: "page IN WRITABLE pages"}},
				queries: []tidewire.Query{
					list("notes"),
					named("locked", over("pages", query.Definition{Where: "id NOT IN WRITABLE pages"})),
					named("included", over("pages", query.Definition{Include: map[string]query.Include{"doc": {One: "notes", By: "id"}}})),
					sql("sql", "SELECT id FROM notes"),
					asRole("as role", "SELECT id FROM notes"),
				},
			})
			u := s.user(1)
			results := map[string]*result{}
			for _, name := range []string{"notes", "locked", "included", "sql", "as role"} {
				results[name] = u.follow(name, nil)
			}
			for _, step := range []struct{ change, writable, locked string }{
				{"SELECT", "[1]", "[2 3]"},
				{"UPDATE members SET role = CASE team WHEN 1 THEN 'viewer' ELSE 'editor' END", "[2 3]", "[1]"},
				{"UPDATE pages SET team = 1 WHERE id = 3", "[2]", "[1 3]"},
			} {
				d.exec(step.change)
				u.reach()
				for name, r := range results {
					want := step.writable
					if name == "locked" {
						want = step.locked
					}
					if got := fmt.Sprint(idsOf(r.Rows())); got != want || r.refused() {
						t.Errorf("after %q, %s has %s (refused: %t), want %s", step.change, name, got, r.refused(), want)
					}
				}
			}
		})
	}
}
