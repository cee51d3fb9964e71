package endpoints_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv/app"
)

// This file has the generator's tables, and the forms of statements that ORMs write.

// parentOf returns the table to which the column p refers. The first table is its own parent.
func parentOf(table string) string {
	return generatedTables[max(0, slices.Index(generatedTables, table)-1)]
}

// triggers change y with every other update of n.
var triggers = map[app.Kind]string{
	app.Postgres: `CREATE TRIGGER bump BEFORE UPDATE OF n ON %[1]s FOR EACH ROW WHEN (NEW.n %% 2 = 0)
		EXECUTE FUNCTION bump()`,
	app.MySQL: `CREATE TRIGGER bump_%[1]s BEFORE UPDATE ON %[1]s FOR EACH ROW
		SET NEW.y = IF(NEW.n <> OLD.n AND NEW.n %% 2 = 0, (NEW.y + 1) %% 9, NEW.y)`,
	app.SQLite: `CREATE TRIGGER bump_%[1]s AFTER UPDATE OF n ON %[1]s WHEN NEW.n %% 2 = 0
		BEGIN UPDATE %[1]s SET y = (y + 1) %% 9 WHERE id = NEW.id; END`,
}

// createTables creates and fills the tables. No statement names n, but a trigger and the generated
// column g depend on it. On PostgreSQL, half of the tables have the default replica identity.
func (g *generator) createTables(t *testing.T, db *app.Database) {
	t.Helper()
	if g.kind == app.Postgres {
		db.Exec(`CREATE FUNCTION bump() RETURNS trigger LANGUAGE plpgsql
			AS $$ BEGIN NEW.y = (NEW.y + 1) % 9; RETURN NEW; END $$`)
	}
	for i, table := range generatedTables {
		reference := "REFERENCES " + parentOf(table) + " (id) ON DELETE SET NULL"
		if g.kind == app.MySQL {
			reference = ""
		}
		db.Exec(fmt.Sprintf(`CREATE TABLE %s (id integer PRIMARY KEY, x integer, y integer, s varchar(20),
			b boolean, n integer, p integer %s, g integer GENERATED ALWAYS AS (n %% 9) STORED)`, table, reference))
		_, err := db.SQL.Exec(fmt.Sprintf(triggers[g.kind], table))
		check(t, err)
		if g.kind == app.Postgres && i%2 == 0 {
			db.Exec("ALTER TABLE " + table + " REPLICA IDENTITY FULL")
		}
		var rows []string
		for id := range integers {
			rows = append(rows, g.put(table, id), g.adopt(table, id))
		}
		db.Exec(strings.Join(rows, "; "))
	}
}

func (g *generator) truth() string {
	if g.kind != app.Postgres && g.IntN(6) == 0 {
		return "2"
	}
	return pick(g, "TRUE", "TRUE", "FALSE", "FALSE", "NULL")
}

// adopt gives a row another parent. Only PostgreSQL is certain to reject one that does not exist.
func (g *generator) adopt(table string, id int) string {
	parent := g.cell()
	if g.kind != app.MySQL {
		parent = fmt.Sprintf("(SELECT id FROM %s WHERE id = %s)", parentOf(table), parent)
	}
	return fmt.Sprintf("UPDATE %s SET p = %s WHERE id = %d", table, parent, id)
}

// fillGaps inserts the rows that a table lacks, without deleting any.
func (g *generator) fillGaps(table string) string {
	var rows []string
	for id := range integers {
		rows = append(rows, fmt.Sprintf("(%d, %s, %s, 0)", id, g.cell(), g.cell()))
	}
	insert := table + " (id, x, y, n) VALUES " + strings.Join(rows, ", ")
	if g.kind == app.MySQL {
		return "INSERT IGNORE INTO " + insert
	}
	return "INSERT INTO " + insert + " ON CONFLICT DO NOTHING"
}

// derived returns a query as an element of FROM: in parentheses, or as a common table.
func (g *generator) derived(query string) string {
	switch form := g.IntN(6); {
	case form == 0 && g.commonTables != nil:
		name, _, _ := strings.Cut(pick(g, g.commonTables...), " ")
		return name
	case form < 3:
		name := "c" + g.alias()
		g.commonTables = append(g.commonTables, name+" AS ("+query+")")
		return name
	}
	return "(" + query + ")"
}

// plainQuery returns a query with one condition that reads few columns, often through a star.
func (g *generator) plainQuery() string {
	table, alias := g.table()
	lists := []string{"%s.id", "%s.id", "%s.y", "%s.g", "count(%s.id)", "%s.*"}
	if g.kind == app.Postgres {
		lists = append(lists, "to_json(%s)", "%s.to_json")
	}
	list := fmt.Sprintf(pick(g, lists...), alias)
	inner := "SELECT * FROM " + table + pick(g, "", "", " ORDER BY 6, 1 LIMIT 4")
	source := pick(g, table, table, "("+inner+")", "")
	if source == "" {
		source = "c" + alias
		g.commonTables = append(g.commonTables, source+" AS ("+inner+")")
	}
	where := g.ormCondition([]string{alias}, 1)
	if strings.HasSuffix(list, ".to_json") && source == table { // That would be left to the timer.
		list = alias + ".id"
	}
	return fmt.Sprintf("SELECT %s FROM %s AS %s WHERE %s", list, source, alias, where)
}

// chain returns a query with up to seven joins, each of which leads to a parent or to any column.
func (g *generator) chain() string {
	table, last := g.table()
	from, where := table+" AS "+last, pick(g, "1 = 1", last+".x = "+g.param())
	for range pick(g, 1, 1, 2, 4, 5, 6, 7) {
		next, alias := g.table()
		on := pick(g, alias+".id = "+last+".x", alias+".id = "+last+".y", alias+".x = "+last+".id")
		if g.IntN(2) == 0 {
			next, on = parentOf(table), alias+".id = "+last+".p"
		}
		from += fmt.Sprintf(" LEFT JOIN %s AS %s ON %s", next, alias, on)
		table, last = next, alias
	}
	return fmt.Sprintf("SELECT %[1]s.id, %[1]s.y FROM %s WHERE %s", last, from, where)
}

func (g *generator) ormCondition(own []string, depth int) string {
	alias, column := pick(g, own...), g.column(own)
	inner := func() string { return g.simple("%s."+pick(g, integerColumns...), nil, nil, -1) }
	text := "{" + pick(g, spellings...) + "}"
	switch form := g.IntN(10); {
	case form == 0 && depth > 0:
		union := inner() + pick(g, " UNION ", " UNION ALL ", " EXCEPT ") + inner()
		if g.kind != app.MySQL {
			union += pick(g, "", " ORDER BY 1 LIMIT 1")
		}
		return column + " IN (" + union + ")"
	case form == 1 && depth > 0:
		return column + " = (" + inner() + " ORDER BY 1 LIMIT 1)"
	case form == 8 && depth > 0: // A row with another value may displace the first one.
		table, first := g.table()
		const format = "(%[1]s = (SELECT %[2]s.x FROM %[3]s AS %[2]s ORDER BY %[2]s.y, %[2]s.id LIMIT 1) " +
			"AND %[1]s IN (0, 1, 2, 3, 4))"
		return fmt.Sprintf(format, column, first, table)
	case form <= 3 && g.tableOf[alias] != "":
		flag := fmt.Sprintf(pick(g, "%s.b", "NOT %s.b", "%s.b = TRUE", "%s.b = {false}", "%s.b = {true}"), alias)
		return "(" + flag + pick(g, "", " OR "+column+" = "+g.param(), " AND "+column+" = "+g.param()) + ")"
	case form == 4:
		given := pick(g, "{}", fmt.Sprintf("{%d}", g.IntN(integers)))
		tested := given
		if g.kind == app.Postgres {
			tested += "::integer"
		}
		return fmt.Sprintf("(%s IS NULL OR %s = %s)", tested, column, given)
	case form == 5 && g.kind == app.Postgres:
		return fmt.Sprintf("%s = ANY({%s,%s})", column, g.cell(), g.cell())
	case form == 6 && g.kind == app.Postgres:
		return alias + ".s = " + pick(g, text, "{reddish}") + "::varchar(3)"
	case form == 7:
		return fmt.Sprintf("%[1]s(%s.s) = %[1]s(%[3]s)", pick(g, "lower", "upper"), alias, text)
	}
	return column + " = " + g.param()
}
