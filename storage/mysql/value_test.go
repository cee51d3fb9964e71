package mysql_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// Each value is inserted, and must come from the log as it comes from a read.
func TestLogAndReadGiveTheSameValue(t *testing.T) {
	t.Parallel()
	type example struct{ declared, literal, want string }
	examples := []example{
		{"tinyint unsigned", "255", "255"},
		{"smallint unsigned", "65535", "65535"},
		{"mediumint unsigned", "16777215", "16777215"},
		{"mediumint", "-8388608", "-8388608"},
		{"int unsigned zerofill", "7", "7"},
		{"bigint unsigned", "9223372036854775807", "9223372036854775807"},
		{"tinyint(1)", "2", "2"},
		{"tinyint(1)", "-128", "-128"},
		{"tinyint(1)", "1", "true"},
		{"bit(1)", "1", "true"},
		{"bit(12)", "2049", "2049"},
		{"year", "2024", "2024"},
		{"float", "16777216", "1.6777216e+07"},
		{"double", "0.1", "0.1"},
		{"decimal(30,10)", "-12345678901234567890.5", "-12345678901234567890.5000000000"},
		{"decimal(6,0)", "0", "0"},
		{"decimal(6,2) zerofill", "1.5", "1.50"},
		{"char(5)", "'a  '", "a"},
		{"char(100)", "'é😀'", "é😀"},
		{"varchar(300)", "'a  '", "a  "},
		{"varchar(9) CHARACTER SET latin1", "'é€'", "é€"},
		{"text CHARACTER SET latin1", "'é€'", "é€"},
		{"longtext", `'a\b'`, `a\b`},
		{"binary(4)", "x'ff000100'", `\xff000100`},
		{"varbinary(4)", "x'ff00'", `\xff00`},
		{"blob", "''", `\x`},
		{"date", "'0000-00-00'", "-infinity"},
		{"datetime", "'0000-00-00 00:00:00'", "-infinity"},
		{"datetime(6)", "'1000-01-01 00:00:00.000001'", "1000-01-01 00:00:00.000001+00"},
		{"timestamp(3) NULL", "'2038-01-19 03:14:07.5'", "2038-01-19 03:14:07.5+00"},
		{"time", "'-838:59:50'", "-838:59:50"},
		{"time(3)", "'10:00:00'", "10:00:00"},
		{"time(6)", "'-00:00:01.25'", "-00:00:01.25"},
		{`enum('it''s','a\b','é')`, "1", "it's"},
		{`enum('it''s','a\b','é')`, "2", `a\b`},
		{"set('a','b','c')", "'c,a'", "a,c"},
		{"set('a')", "''", ""},
		{"json", `'{"z": 1.0, "aa": [9007199254740993, 1e20, "<é\n"], "b": null}'`, `{"aa":[9007199254740993,100000000000000000000,"<é\n"],"b":null,"z":1}`},
		{"json", "json_object('price', 1.50)", `{"price":1.5}`},
		{"json", `'"text"'`, `"text"`},
		{"point", "point(0, 0)", `\x00000000010100000000000000000000000000000000000000`},
		{"int INVISIBLE", "3", "3"},
		{"int AS (id + 1) VIRTUAL", "DEFAULT", "2"},
		{"int AS (id + 2) STORED", "DEFAULT", "3"},
	}
	db, adapter := newSchema(t, "DO 0")
	hidden := "KEY ((id + 1))"
	if isMariaDB(t, db.SQL) {
		hidden = "UNIQUE (c22)"
		examples = append(examples,
			example{"uuid", "'123e4567-e89b-12d3-a456-426614174000'", "123e4567-e89b-12d3-a456-426614174000"},
			example{"inet6", "'2001:db8::'", "2001:db8::"},
			example{"inet4", "'10.1.0.0'", "10.1.0.0"})
	}
	var columns, names, literals []string
	for i, e := range examples {
		names = append(names, fmt.Sprint("c", i))
		columns = append(columns, names[i]+" "+e.declared)
		literals = append(literals, e.literal)
	}
	run(t, db.SQL, "CREATE TABLE typed (id int PRIMARY KEY, "+strings.Join(columns, ", ")+", "+hidden+")")
	m := newMirror(t, adapter, "typed")
	run(t, db.SQL, "INSERT INTO typed (id, "+strings.Join(names, ", ")+") VALUES (1, "+strings.Join(literals, ", ")+")")
	m.expect(0)
	for _, r := range m.rows[m.tables["typed"]] {
		for i, e := range examples {
			if got := r[i+1].String(); got != e.want {
				t.Errorf("%s in %s is %s, want %s", e.literal, e.declared, got, e.want)
			}
		}
	}
	run(t, db.SQL, "UPDATE typed SET c0 = 1; DELETE FROM typed")
	m.expect(0)
	if m.changes != 3 {
		t.Errorf("got %d changes, want 3", m.changes)
	}
}

// A session without a strict mode stores these. None may invalidate its table, except where the
// catalog lacks the label.
func TestValuesOfALaxSession(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		declared, literal, want string
		isRead                  bool
		// varies means that want is that of one server, and the other stores something else.
		varies bool
	}{
		{declared: "date", literal: "'1998-06-00'", want: "1998-06-00"},
		{declared: "date", literal: "'0000-01-01'", want: "0000-01-01"},
		{declared: "datetime(3)", literal: "'1998-00-00 10:00:00.5'", want: "1998-00-00T10:00:00.5"},
		{declared: "datetime", literal: "'0000-00-00 10:00:00'", want: "0000-00-00T10:00:00"},
		{declared: "timestamp(6) NULL", literal: "'1900-01-01'", want: "-infinity"},
		{declared: "year", literal: "1000", want: "0"},
		{declared: "time", literal: "'999:00:00'", want: "838:59:59"},
		{declared: "enum('a','b')", literal: "'z'", want: ""},
		{declared: "set('a','b')", literal: "'b,z'", want: "b"},
		{declared: "tinyint(1)", literal: "300", want: "127"},
		{declared: "float", literal: "1e300", want: "3.4028234663852886e+38"},
		{declared: "decimal(4,2)", literal: "-0.001", want: "0.00"},
		{declared: "bit(1)", literal: "2", want: "true"},
		{declared: "varchar(9)", literal: "x'610062'", want: "a\x00b"},
		{declared: "varchar(9) CHARACTER SET ascii", literal: "x'61e9'", want: "a?", varies: true},
		{declared: "varchar(9) CHARACTER SET utf8mb3", literal: "'a😀'", want: "a?"},
		{declared: "enum('no','sure?')", literal: "2", want: "sure?", isRead: true},
		{declared: "enum('no','ok👍')", literal: "1", want: "no"},
		{declared: "enum('no','ok👍')", literal: "2", want: "ok👍", isRead: true, varies: true},
		{declared: "set('no','ok👍')", literal: "3", want: "no,ok👍", isRead: true, varies: true},
	} {
		t.Run(c.declared+" "+c.literal, func(t *testing.T) {
			t.Parallel()
			db, adapter := newSchema(t, "CREATE TABLE lax (id int PRIMARY KEY, v "+c.declared+")")
			m := newMirror(t, adapter, "lax")
			run(t, db.SQL, "SET sql_mode = ''; INSERT INTO lax VALUES (1, "+c.literal+")")
			if c.isRead {
				m.expect(0, "lax")
			} else {
				m.expect(0)
			}
			var stored string
			must(t, db.SQL.QueryRow("SELECT concat(v) FROM lax").Scan(&stored))
			if c.varies {
				c.want = stored
			}
			if got := m.rows[m.tables["lax"]][row.IntValue(1)][1].String(); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestTooLargeUnsignedValueFailsTheReadAndNamesItsColumn(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, "CREATE TABLE hashes (id int PRIMARY KEY, digest bigint unsigned)")
	m := newMirror(t, adapter, "hashes")
	table := m.tables["hashes"]
	run(t, db.SQL, "INSERT INTO hashes VALUES (1, 9223372036854775808)")
	must(t, adapter.Probe(t.Context()))
	if len(m.invalidations) != 1 {
		t.Errorf("got the invalidations %v, want one", m.invalidations)
	}
	err := adapter.Read(t.Context(), func(s feed.Snapshot) error {
		_, err := selectAll(t.Context(), s, table)
		return err
	})
	if err == nil || !strings.Contains(err.Error(), "column digest: 9223372036854775808 exceeds") {
		t.Errorf("the read gave %v", err)
	}
}
