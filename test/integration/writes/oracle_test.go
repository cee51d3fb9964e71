package writes_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Random steps get the verdict, and store the rows, of the same single mutations, each committed by
// itself. Those are plain inserts, updates and deletes: the oracle looks up whether an upsert's row
// exists, and computes the sum of an increment.
func TestStepsAllowExactlyWhatSingleMutationsDo(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		g := generator{testenv.Rand(t)}
		w.singles = map[string]string{}
		w.exec("UPDATE tickets SET items = 197, votes = 97 WHERE id = 2")
		first := w.dump()
		verdicts := map[string]int{}
		for round := range testenv.Size(25, 120) {
			if round%8 == 0 {
				w.restore(first)
			}
			user, plans := g.pick("ann", "ann", "ann", "bob", "eve").(string), g.plans()
			def, input := declaration(plans)
			before := w.dump()
			want := w.oneByOne(user, plans)
			wantRows := w.dump()
			if want != "ok" {
				wantRows = before
			}
			w.restore(before)
			got := w.send(user, w.declare(def), input)
			if rows := w.dump(); got.verdict() != want || rows != wantRows {
				t.Fatalf("round %d: %s runs %s\nwith %s\nverdict: %s (%s), want %s\nbefore:\n%s\nafter:\n%s\nwant:\n%s", round, user,
					must(json.Marshal(def.Steps)), must(json.Marshal(input)), got.verdict(), got.Detail, want, before, rows, wantRows)
			}
			kind, _, _ := strings.Cut(want, " at ")
			verdicts[kind]++
		}
		t.Log(verdicts)
		if verdicts["ok"] < 10 || len(verdicts) < 4 {
			t.Errorf("the verdicts show too little: %v", verdicts)
		}
	})
}

var tables = []string{"orgs", "members", "items", "tickets", "markers", "tags"}

// dump returns statements that insert all rows. Items come before tickets, whose counts their
// trigger would change.
func (w *world) dump() string {
	var out strings.Builder
	for _, table := range tables {
		if rows := w.rows("SELECT * FROM " + table + " ORDER BY 1, 2"); len(rows) > 0 {
			fmt.Fprintf(&out, "INSERT INTO %s VALUES (%s);\n", table, strings.Join(rows, "), ("))
		}
	}
	return out.String()
}

func (w *world) restore(dump string) {
	replace := "DELETE FROM " + strings.Join(tables, "; DELETE FROM ") + ";" + dump
	switch w.kind {
	case onSQLite:
		w.exec(replace)
	case onMySQL: // A counter that is set too low continues after the largest id.
		const rewind = " AUTO_INCREMENT = 1; "
		must(w.sql.SQL.Exec("SET foreign_key_checks = 0; " + replace + "ALTER TABLE " + strings.Join(tables, rewind+"ALTER TABLE ") + rewind + "SET foreign_key_checks = 1"))
	default:
		w.exec("SET LOCAL session_replication_role = replica;" + replace)
	}
}

// plan is a step with its values. Without a list it has one item.
type plan struct {
	entity, operation string
	list              bool
	columns           []string // with those of the key
	references        map[string]reference
	items             []object // the values of the other columns
}

// reference is the id of the row that an earlier step has written.
type reference int

var keys = map[string][]string{"member": {"org_id", "user_id"}}

func keyOf(entity string) []string {
	if key := keys[entity]; key != nil {
		return key
	}
	return []string{"id"}
}

// uniqueKeyOf returns the columns by which an upsert finds its row.
func uniqueKeyOf(entity string) []string {
	if entity == "marker" {
		return []string{"ticket_id", "user_id"}
	}
	return keyOf(entity)
}

// incremented names the column that an increment of an entity adds to.
var incremented = map[string]string{"ticket": "votes", "marker": "seen"}

type generator struct{ *rand.Rand }

func (g generator) pick(values ...any) any { return values[g.IntN(len(values))] }

// shapes are the steps that the generator knows, as entity, operation and columns.
var shapes = []string{
	"org insert name",
	"member insert org_id user_id role", "member update org_id user_id role", "member upsert org_id user_id role", "member delete org_id user_id",
	"ticket insert org_id title", "ticket insert org_id title", "ticket update id title", "ticket update id locked", "ticket increment id votes", "ticket delete id",
	"item insert ticket_id text", "item insert ticket_id text", "item update id text", "item update id ticket_id", "item delete id",
	"marker upsert ticket_id user_id seen note", "marker increment id seen", "marker update id note", "marker delete id",
	"tag insert name main", "tag insert name main", "tag upsert id name",
}

func (g generator) value(column string) any {
	switch column {
	case "org_id":
		return g.pick(1, 1, 1, 2)
	case "user_id":
		return g.pick("ann", "ann", "ann", "bob", "dan")
	case "role":
		return g.pick("owner", "member")
	case "id", "ticket_id":
		return g.pick(1, 1, 1, 2, 2, 2, 3, 4)
	case "locked", "main":
		return g.pick(0, 1)
	case "votes", "seen":
		return g.pick(1, 1, 2, -1, 45)
	}
	return g.pick("a", "a", "a", "b", "b", "b", "c", "c", "c", "bad")
}

func (g generator) plans() (plans []plan) {
	for range 1 + g.IntN(3) {
		shape := strings.Fields(shapes[g.IntN(len(shapes))])
		p := plan{entity: shape[0], operation: shape[1], columns: shape[2:], list: g.IntN(2) == 0, references: map[string]reference{}}
		for i, earlier := range plans {
			if column := earlier.entity + "_id"; !earlier.list && slices.Contains(p.columns, column) {
				p.references[column] = reference(i)
			}
		}
		count := 1
		if p.list {
			count = g.IntN(5)
		}
		for range count {
			item := object{}
			for _, column := range p.columns {
				if _, refers := p.references[column]; !refers {
					item[column] = g.value(column)
				}
			}
			p.items = append(p.items, item)
		}
		plans = append(plans, p)
	}
	return plans
}

// declaration returns the mutation with steps, and its input.
func declaration(plans []plan) (def tidewire.Write, input object) {
	input = object{}
	for i, p := range plans {
		name := fmt.Sprint("s", i)
		s := tidewire.Step{Name: name, Entity: p.entity}
		values := object{}
		for _, column := range p.columns {
			switch earlier, refers := p.references[column]; {
			case refers:
				values[column] = fmt.Sprintf("$step.s%d.id", earlier)
			case p.list:
				values[column] = "$item." + column
			default:
				values[column] = "$" + name + "_" + column
				input[name+"_"+column] = p.items[0][column]
			}
		}
		if p.list {
			s.Each = "$" + name
			input[name] = append([]object{}, p.items...)
		}
		def.Steps = append(def.Steps, withValues(s, p.operation, values))
	}
	return def, input
}

func withValues(s tidewire.Step, operation string, values object) tidewire.Step {
	if operation != "insert" && operation != "upsert" {
		s.Key = object{}
		for _, column := range keyOf(s.Entity) {
			s.Key[column] = values[column]
			delete(values, column)
		}
	}
	switch operation {
	case "insert":
		s.Insert = values
	case "upsert":
		s.Upsert, s.On = values, uniqueKeyOf(s.Entity)
		if s.Entity == "marker" {
			s.InsertOnly = []string{"note"}
		}
	case "update":
		s.Update = values
	case "increment":
		s.Increment = values
	default:
		s.Delete = true
	}
	return s
}

// oneByOne sends a single mutation for each step and item, and returns the first rejection or "ok".
func (w *world) oneByOne(user string, plans []plan) string {
	ids := make([]any, len(plans))
	for i, p := range plans {
		for n, item := range p.items {
			values := maps.Clone(item)
			for column, earlier := range p.references {
				values[column] = ids[earlier]
			}
			r := w.single(user, p.entity, p.operation, values)
			if r.Code == "" {
				ids[i] = r.Records[0].ID
				continue
			}
			r.Step = &i
			if p.list {
				r.Item = &n
			}
			return r.verdict()
		}
	}
	return "ok"
}

func (w *world) single(user, entity, operation string, values object) response {
	lookUp := func(columns string, by []string) []string {
		var where []string
		for _, column := range by {
			where = append(where, column+" = "+literal(values[column]))
		}
		return w.rows("SELECT " + columns + " FROM " + entity + "s WHERE " + strings.Join(where, " AND "))
	}
	switch operation {
	case "upsert":
		found := lookUp(keyOf(entity)[0], uniqueKeyOf(entity))
		if len(found) == 0 {
			return w.single(user, entity, "insert", values)
		}
		if entity == "marker" {
			values = object{"id": must(strconv.Atoi(found[0])), "seen": values["seen"]}
		}
		r := w.single(user, entity, "update", values)
		r.Code = strings.Replace(r.Code, "RECORD_GONE", "WRITE_FORBIDDEN", 1)
		return r
	case "increment":
		column := incremented[entity]
		stored := append(lookUp("coalesce("+column+", 0)", keyOf(entity)), "")
		values[column] = values[column].(int) + must(strconv.Atoi(cmp.Or(stored[0], "0")))
		return w.single(user, entity, "update", values)
	}
	params := object{}
	for column := range values {
		params[column] = "$" + column
	}
	s := withValues(tidewire.Step{Entity: entity}, operation, params)
	def := tidewire.Write{Entity: entity, Insert: s.Insert, Update: s.Update, Delete: s.Delete}
	shape := string(must(json.Marshal(def)))
	if w.singles[shape] == "" {
		w.singles[shape] = w.declare(def)
	}
	return w.send(user, w.singles[shape], values)
}
