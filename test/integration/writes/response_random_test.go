package writes_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
)

// grammar has the choices for each <symbol>. Every <rows> has the columns lot and note, and passes
// notes on unchanged, so the text of a note says whose it is.
type grammar map[string][]string

func grammarFor(kind string) grammar {
	g := grammar{
		"leaf": {
			"SELECT lot, note FROM parts", "SELECT lot, note FROM parts WHERE team = <n>",
			"SELECT id AS lot, note FROM parts WHERE id > <n>", "SELECT lot, note FROM all_parts WHERE id = <n>",
			"SELECT <n> AS lot, 'none' AS note",
		},
		"rows": {
			"<leaf>",
			"SELECT <list> FROM (<rows>) a <join> (<rows>) b ON a.lot = b.lot + 1",
			"SELECT <list> FROM (<rows>) a <join> (<rows>) b USING (<shared>)",
			"SELECT <merged> FROM (<rows>) a <join> (<rows>) b USING (lot, note)",
			"SELECT <merged> FROM (<rows>) a NATURAL <join> (<rows>) b",
			"SELECT lot, note FROM parts a <join> (<rows>) b USING (lot, note) <join> (<leaf>) c USING (lot, note)",
			"SELECT * FROM (<rows>) a <set> SELECT * FROM (<rows>) b",
			"<leaf> <set> <leaf>",
			"SELECT 1 AS lot, note FROM parts <set> SELECT 1, note FROM (<rows>) a",
			"SELECT row_number() OVER (ORDER BY note) AS lot, note FROM (<rows>) a",
			"SELECT lot, (SELECT note FROM <function>) AS note FROM (<rows>) a",
			"SELECT * FROM (WITH RECURSIVE v AS (SELECT * FROM x), x AS (<rows>) SELECT <own> FROM v a) a",
			`SELECT * FROM (WITH RECURSIVE y (lot, x, note) AS (SELECT 0, '', '' UNION
				SELECT y.lot + 1, a.note, y.x FROM y, (<rows>) a WHERE y.lot < 2) SELECT lot, note FROM y) a`,
			"SELECT DISTINCT <own> FROM (<rows>) a",
			"SELECT count(*) AS lot, note FROM (<rows>) a GROUP BY <group>",
			"SELECT * FROM (SELECT <own> FROM (<rows>) a ORDER BY 2, 1 LIMIT 2 OFFSET <n> - 1) a",
			"SELECT lot, (SELECT <either>note FROM (<rows>) b WHERE b.lot >= a.lot ORDER BY 1 LIMIT 1) AS note FROM (<rows>) a",
			"SELECT <own> FROM (<rows>) a WHERE note <in> (SELECT note FROM (<rows>) b)",
			"SELECT * FROM (WITH w AS (<rows>) SELECT <list> FROM w a <join> w b ON a.lot = b.lot + 1) a",
			"SELECT * FROM (WITH w (note, lot) AS (SELECT lot, note FROM (<rows>) a) SELECT note AS lot, lot AS note FROM w) a",
		},
		"n":      {"1", "2"},
		"join":   {"JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"},
		"shared": {"lot", "note"},
		"list":   {"a.*", "b.*", "a.lot, b.note", "b.lot, a.note"},
		"merged": {"*", "lot, note", "<list>"},
		"own":    {"*", "a.*", "lot, note", "1 AS lot, a.note"},
		"set":    {"UNION", "UNION ALL", "UNION ALL", "INTERSECT", "EXCEPT"},
		"group":  {"note", "2", "a.lot, a.note"},
		"either": {"", "b.", "a."},
		"in":     {"IN", "NOT IN"},
		"filter": {"", "WHERE s.note LIKE 'ann%'", "WHERE s.note LIKE 'bob%'"},
		"from":   {"FROM (<rows>) s <filter>"},
		"pairs":  {"FROM (<rows>) s <join> (<rows>) t ON s.lot = t.lot + 1 <filter>"},
		"value":  {"note", "DISTINCT note", "<object>('n', note)", "DISTINCT <object>('l', lot, 'n', note)"},
		"both": {
			"<object>('s', s.note, 't', t.note)",
			"CASE WHEN s.lot > <n> THEN <object>('n', s.note) ELSE <object>('n', t.note) END",
		},
		"distinct": {"", "DISTINCT"},
		"select": {
			"SELECT <distinct> note <from> ORDER BY <order> LIMIT 1",
			"SELECT <collect>(<value>) <from>",
			"SELECT <collect>(<value>) FILTER (WHERE lot > <n>) <from>",
			"SELECT <collect>(<value>) <from> GROUP BY lot ORDER BY lot LIMIT 1",
			"SELECT <collect>(<distinct> <both>) <pairs>",
			"SELECT <collect>(v) FROM (SELECT <both> AS v <pairs> GROUP BY 1) g",
		},
		"order":    {"note", "1", "1 DESC"},
		"object":   {"json_object"},
		"function": {"json_each('[1]')"},
		"collect":  {"json_group_array"},
	}
	if kind != onSQLite {
		g["rows"] = append(g["rows"],
			"SELECT <list> FROM (<rows>) a LEFT JOIN LATERAL (SELECT lot, <either>note FROM (<rows>) b WHERE lot > a.lot) b ON true",
			"SELECT DISTINCT ON (note) 1 AS lot, note FROM (<rows>) a",
			"SELECT lot, note FROM (<rows>) a GROUP BY <sets>")
		g["sets"] = []string{"ROLLUP (note, lot)", "ROLLUP (1, 2)", "CUBE (lot, note)", "GROUPING SETS ((lot, note), ())", "lot, ROLLUP (note)"}
		g["value"] = append(g["value"], "s", "DISTINCT to_jsonb(s)")
		g["select"] = append(g["select"], "SELECT ARRAY(SELECT <distinct> note <from>)")
		g["function"] = []string{"abs(1)", "unnest(ARRAY[1]) u", "json_array_elements('[1]') WITH ORDINALITY"}
		g["object"] = []string{"jsonb_build_object"}
		g["collect"] = []string{"jsonb_agg"}
	}
	return g
}

var (
	grammarSymbol = regexp.MustCompile(`<\w+>`)
	ownedNote     = regexp.MustCompile(`(ann|bob)-\d`)
)

func (g grammar) expand(random *rand.Rand, text string, depth int) string {
	return grammarSymbol.ReplaceAllStringFunc(text, func(symbol string) string {
		choices := g[strings.Trim(symbol, "<>")]
		if symbol == "<rows>" && depth <= 0 {
			choices = g["leaf"]
		}
		return g.expand(random, choices[random.IntN(len(choices))], depth-1)
	})
}

func notesIn(text string) []string {
	return slices.Sorted(slices.Values(ownedNote.FindAllString(text, -1)))
}

func TestResponsesOfRandomStatementsAgreeWithTheDatabase(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(_ *testing.T, w *world) { w.compareRandomStatements(grammarFor(w.kind)) })
}

// Here lot is mostly the key, so the server has to decide whether it still belongs to the note.
func TestResponsesOfRandomStatementsWithKeys(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(_ *testing.T, w *world) {
		g := grammarFor(w.kind)
		g["leaf"] = []string{
			"SELECT id AS lot, note FROM parts", "SELECT id AS lot, note FROM all_parts WHERE team = <n>",
			"SELECT id AS lot, note FROM parts WHERE id > <n>", "SELECT CAST(NULL AS integer) AS lot, note FROM parts WHERE id = <n>",
		}
		g["value"] = []string{"note", "<object>('l', lot, 'n', note)"}
		g["both"] = []string{"<object>('l', s.lot, 'n', t.note)", "<object>('l', s.lot, 's', s.note, 'm', t.lot, 't', t.note)"}
		w.compareRandomStatements(g)
	})
}

func TestResponsesOfRandomStandardJSONOnPostgreSQL18(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	g := grammarFor(onPostgres)
	g["value"] = []string{"note", "s", "JSON_OBJECT('n': note)", "JSON_OBJECT('l' VALUE lot, 'n' VALUE note ABSENT ON NULL)"}
	g["select"] = []string{
		"SELECT JSON_ARRAYAGG(<value>) <from>",
		"SELECT JSON_ARRAYAGG(<value> ORDER BY lot RETURNING jsonb) FILTER (WHERE lot > <n>) <from>",
		"SELECT JSON_ARRAYAGG(JSON_OBJECT('s': s.note, 't': t.note)) <pairs>",
		"SELECT JSON_OBJECTAGG('n': <value>) <from>",
		"SELECT JSON_ARRAY(SELECT <value> <from>)",
	}
	partsOnPostgres(t, 16).compareRandomStatements(g)
}

// compareRandomStatements lets the database run each SELECT as declared. A response may omit its
// value, but must not have another one, or a note of the other user.
func (w *world) compareRandomStatements(g grammar) {
	w.exec(`DELETE FROM parts; INSERT INTO parts (id, code, lot, team, note) VALUES
		(1, '', 1, 1, 'ann-1'), (2, '', 1, 2, 'bob-2'), (3, '', 2, 1, 'ann-1'), (4, '', 3, 2, 'bob-4'), (5, '', 4, 1, 'ann-5');
		CREATE VIEW all_parts AS SELECT * FROM parts`)
	answered := 0
	for seed := range testenv.Size(100, 120) {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		selected := g.expand(random, "<select>", 3+random.IntN(2))
		sql := renameAnn + "(" + selected + ") AS j"
		if w.kind != onSQLite && seed%2 == 0 {
			sql = afterRenaming + "SELECT * FROM (" + selected + ") r (j)"
		}
		answered += w.compareNotes(sql, notesIn(w.textOf(selected)))
		if w.kind != onSQLite && seed%2 == 1 { // These rows are the response itself.
			w.compareNotes(afterRenaming+g.expand(random, "<rows>", 2), nil)
		}
	}
	w.wantSomeAnswered(answered)
}

// wantSomeAnswered keeps a test from passing because all values are omitted.
func (w *world) wantSomeAnswered(answered int) {
	w.t.Logf("%d responses had notes", answered)
	if answered < 10 {
		w.t.Error("too few responses had notes")
	}
}

// compareNotes returns how many users got notes.
func (w *world) compareNotes(sql string, want []string) (answered int) {
	name := w.declare(tidewire.Write{SQL: []string{sql}})
	for user, other := range map[string]string{"ann": "bob-", "bob": "ann-"} {
		response := w.post(user, name, "", "{}")
		got := notesIn(response)
		mayBePartial := strings.Count(response, "{") > 2 // Objects lose single members.
		isWrong := strings.Contains(response, `"j":`) && !mayBePartial && !slices.Equal(got, want)
		if isWrong || strings.Contains(response, other) || !strings.Contains(response, `"result":`) {
			w.t.Errorf("%s: %s got %s, and the database has %v", sql, user, strings.TrimSpace(response), want)
		}
		answered += min(len(got), 1)
	}
	return answered
}

func (w *world) textOf(selected string) string {
	return fmt.Sprint(w.rows("SELECT CAST((" + selected + ") AS text)"))
}
