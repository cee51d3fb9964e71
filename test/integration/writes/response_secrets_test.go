package writes_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestResponsesNeedTheCodeOfAHiddenLink(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.exec(`CREATE TABLE links (id integer PRIMARY KEY, person integer, maker text, code text);
			CREATE TABLE passes (person integer NOT NULL, code text NOT NULL, maker text, PRIMARY KEY (person, code));
			INSERT INTO links VALUES (1, 1, 'ann', 'k3y'); INSERT INTO passes VALUES (1, 'k3y', 'ann')`)
		if w.kind == onPolicies {
			w.exec("GRANT SELECT ON links, passes TO app_user")
		}
		for _, where := range []string{
			"id IN (SELECT person FROM links WHERE code = $text)",
			"id IN (SELECT person FROM passes WHERE code = $text)",
			"id IN (SELECT person FROM links WHERE lower(code) = lower($text))",
			"id IN (SELECT person FROM links WHERE code IN $list)",
			"id IN (SELECT person FROM links WHERE code >= $text AND code <= $text)",
			"id IN (SELECT person FROM VISIBLE link WHERE code = $text)",
			"$text IN (SELECT code FROM links WHERE person = people.id)",
			"id = (SELECT person FROM links WHERE code = $text)",
			"(SELECT min(code) FROM links WHERE person = people.id) = $text",
			"(SELECT count(*) FROM links WHERE person = people.id AND code = $text) > 0",
			"EXISTS (SELECT 1 FROM seats s JOIN links l ON l.person = s.person WHERE s.person = people.id AND l.code = $text)",
		} {
			for i, guard := range []tidewire.Guard{tidewire.Authenticated, anyInput} {
				w.serveStaff(guardedPayroll(where, guard))
				check(w.node.Entity(tidewire.Entity{Name: "link", From: "links", Visible: "maker = $actor.id"}))
				check(w.node.Entity(tidewire.Entity{Name: "pass", From: "passes", Visible: "maker = $actor.id"}))
				for user, knowsCode := range map[string]bool{"ann": true, "bob": false} {
					what := fmt.Sprint(where, ", guard ", i, ": ", user)
					response := w.post(user, "update", "", rightGuess)
					w.wantSalary(what, response, knowsCode)
					w.wantConflict(what, response, !knowsCode)
				}
			}
		}
	})
}

func TestResponsesNeedNoSecretWhereAnyValueCanBeMatched(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		longText := guardOver(func(_ string, in payrollInput) bool { return len(in.Text) >= 3 })
		payrolls := []tidewire.Query{payrollWhere("token <> $text"), payrollWhere("token > $text"), payrollWhere("contains(token, $text)")}
		if w.kind != onSQLite {
			w.exec("ALTER TABLE people ADD words tsvector GENERATED ALWAYS AS (to_tsvector('simple', name)) STORED")
			payrolls = append(payrolls, payrollWhere("search(words, $text)"), guardedPayroll("search(words, $text)", longText),
				payrollWhere("words @@ websearch_to_tsquery('simple', $text)"))
		}
		w.exec("UPDATE people SET name = 'Head of research'")
		for _, payroll := range payrolls {
			w.serveStaff(payroll)
			response := w.post("b", "update", "", rightGuess)
			w.wantSalary(payroll.Where, response, true)
			w.wantConflict(payroll.Where, response, false)
		}
	})
}

// Only Ann is a member of the one workspace.
const workspaces = `
CREATE TABLE spaces (id text PRIMARY KEY, slug text, founder text, key text);
CREATE TABLE joins (space text NOT NULL, who text NOT NULL, PRIMARY KEY (space, who));
CREATE TABLE sheets (id integer PRIMARY KEY, name text, salary integer, space text REFERENCES spaces (id), tenant text, pin text);
CREATE TABLE shares (sheet integer NOT NULL, code text NOT NULL, space text REFERENCES spaces (id), PRIMARY KEY (sheet, code));
CREATE TABLE pins (sheet integer NOT NULL, code bigint NOT NULL, PRIMARY KEY (sheet, code)); INSERT INTO pins VALUES (1, 8374619283746123);
CREATE TABLE marks (sheet integer NOT NULL, pin integer NOT NULL, group_id integer NOT NULL, head integer NOT NULL REFERENCES people (id),
	tag text NOT NULL, PRIMARY KEY (sheet, pin, group_id, head, tag)); INSERT INTO marks VALUES (1, 482913, 5, 1, 'red');
CREATE TABLE locks (sheet integer PRIMARY KEY, code text);
INSERT INTO spaces VALUES ('s1', 'acme', 'ann', 'k3y'); INSERT INTO joins VALUES ('s1', 'ann');
INSERT INTO sheets VALUES (1, 'x', 7001, 's1', 's1', 'k3y'); INSERT INTO shares VALUES (1, 'k3y', 's1'); INSERT INTO locks VALUES (1, 'k3y');`

func TestResponsesTellNamesFromSecrets(t *testing.T) {
	testenv.Rare(t)
	const (
		member    = "space IN (SELECT space FROM joins WHERE who = $actor.id)"
		colleague = "tenant IN (SELECT space FROM joins WHERE who = $actor.id)"
		bySlug    = "space IN (SELECT id FROM spaces WHERE slug = $text)"
	)
	isFounder := func(actor json.RawMessage, r live.PolicyRow) (bool, error) {
		founder, _ := r.Value("founder")
		return bytes.Contains(actor, []byte(`"`+founder.Text()+`"`)), nil
	}
	ownSpace := tidewire.Entity{From: "spaces", Visible: "founder = $actor.id"}
	onEach(t, func(t *testing.T, w *world) {
		if w.kind == onPolicies {
			t.Skip("these entities have hand-written rules")
		}
		w.createStaff()
		w.exec(workspaces)
		for _, c := range []struct {
			where, visible string
			inner          tidewire.Entity
			readers        string
		}{
			{where: "tenant = $text", visible: colleague, readers: "ann"},
			{where: bySlug, visible: colleague},
			{where: bySlug, visible: member + " OR name IS NOT NULL", readers: "ann"},
			{where: "pin = $text", visible: member + " OR pin = $actor.share"},
			{where: "pin = $text", visible: "EXISTS (SELECT 1 FROM joins WHERE who = $actor.id AND sheets.pin IS NOT NULL)"},
			{where: "space IN (SELECT id FROM spaces WHERE key = $text)", visible: member},
			{where: "id IN (SELECT sheet FROM pins WHERE code = $from)"},
			{where: "id IN (SELECT sheet FROM shares WHERE code = $text)", visible: member},
			{where: "space = $text", visible: member, readers: "ann"},
			{where: "space = $text", inner: ownSpace, readers: "ann"},
			{where: "space = $text"},
			{where: "id IN (SELECT sheet FROM marks WHERE pin = $from)"},
			{where: "id IN (SELECT sheet FROM marks WHERE group_id = $from)", readers: "ann bob"},
			{where: "id IN (SELECT sheet FROM marks WHERE head = $from)", readers: "ann bob"},
			{where: "id IN (SELECT sheet FROM marks WHERE tag = $text)", readers: "ann bob"},
			{where: "id IN (SELECT sheet FROM marks WHERE tag = $text)", inner: tidewire.Entity{From: "marks", Columns: []string{"sheet"}, Visible: "false"}},
			{where: "space IN (SELECT id FROM spaces WHERE upper(slug) = $text)", inner: tidewire.Entity{From: "spaces", Policy: isFounder}, readers: "ann"},
			{where: "pin = $text", visible: member},
			{where: bySlug, visible: member, readers: "ann"},
			{where: "space = (SELECT id FROM spaces WHERE slug = $text)", visible: member, readers: "ann"},
			{where: bySlug, visible: member, inner: tidewire.Entity{From: "spaces", Columns: []string{"id"}}},
			{where: bySlug, visible: "name IS NOT NULL"},
			{where: bySlug, inner: tidewire.Entity{From: "spaces", Policy: isFounder}, readers: "ann"},
			{where: "space IN (SELECT id FROM spaces WHERE founder = $text)", readers: "ann"},
			{where: "id IN (SELECT sheet FROM shares WHERE code = $text)"},
			{where: "id IN (SELECT sheet FROM locks WHERE code = $text)", visible: member},
			{where: "id IN (SELECT sheet FROM shares WHERE space = $text)", inner: ownSpace, readers: "ann"},
			{where: "id IN (SELECT person FROM seats WHERE team = $team)", inner: tidewire.Entity{From: "seats", Visible: "false"}, readers: "ann bob"},
		} {
			for _, guard := range []tidewire.Guard{tidewire.Authenticated, anyInput} {
				w.serveStaff(tidewire.Query{})
				if c.inner.From != "" {
					c.inner.Name = "inner"
					check(w.node.Entity(c.inner))
				}
				columns := []string{"id", "name", "salary"}
				check(w.node.Entity(tidewire.Entity{
					Name: "sheet", From: "sheets", Columns: columns, Writable: columns,
					Visible: cmp.Or(c.visible, "TRUE"), Write: "TRUE",
				}))
				sheets := guardedPayroll(c.where, guard)
				sheets.Name, sheets.Entity = "sheets", "sheet"
				check(w.node.Query(sheets))
				edit := &tidewire.Write{Entity: "sheet", Update: object{"name": "$name"}, Conflict: true}
				check(w.node.Mutation(tidewire.Mutation{Name: "edit", Guard: tidewire.Public, Write: edit}))
				for _, user := range []string{"ann", "bob"} {
					got := w.post(user, "edit", "", `{"input": {"id": 1, "name": "x"}, "before": {"name": "x"}}`)
					if want := strings.Contains(c.readers, user); strings.Contains(got, salary) != want || strings.Contains(got, `"records"`) != want {
						t.Errorf("%s, under %q: %s gets %s, want a success with the salary: %v", c.where, c.visible, user, got, want)
					}
				}
			}
		}
	})
}

func TestResponsesOutlastTheRuleOfAnEntityThatTheQueryDoesNotRead(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(payrollWhere("team = 1 OR team IN (SELECT id FROM teams WHERE boss = $who)"))
		check(w.node.Entity(tidewire.Entity{Name: "numbered", From: "teams", Visible: "id = $actor.id"}))
		w.wantSalary("with an id that is no number", w.post("bob", "update", "", rightGuess), true)
	})
}
