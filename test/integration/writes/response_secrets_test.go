package writes_test

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire"
)

func TestResponsesNeedTheCodeOfAHiddenLink(t *testing.T) {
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
