package sqldialect

import "testing"

func TestGenerationOf(t *testing.T) {
	const ddl = `CREATE TABLE "t(" (a DECIMAL(5, 2) CHECK (CAST(a AS (x)) > 0), -- b AS (1),
		[b c] TEXT GENERATED ALWAYS AS (lower(a) || ')') STORED, d AS(a + 1), UNIQUE (a, d))`
	for column, want := range map[string]string{"a": "", "b c": "(lower(a) || ')')", "D": "(a + 1)", "b": ""} {
		if got := generationOf(ddl, column); got != want {
			t.Errorf("generationOf(%s) = %q, want %q", column, got, want)
		}
	}
}

func TestMayUpdate(t *testing.T) {
	for source, want := range map[string]bool{
		`BEGIN UPDATE items SET org = 1; END`:                     true,
		`BEGIN update ONLY app."items" SET org = 1; END`:          true,
		`BEGIN EXECUTE format('UPDATE %I', TG_TABLE_NAME); END`:   true,
		`BEGIN UPDATE accounts SET n = (SELECT 1 FROM items) END`: false,
		`BEGIN RAISE 'UPDATE items'; /* UPDATE items */ END`:      false,
	} {
		if got := mayUpdate(source, "items"); got != want {
			t.Errorf("mayUpdate(%s) = %v, want %v", source, got, want)
		}
	}
}

func TestChangesRowsOn(t *testing.T) {
	for trigger, want := range map[string]bool{
		`CREATE TRIGGER a AFTER INSERT ON t BEGIN UPDATE t SET x = 1; END`:          true,
		`CREATE TRIGGER "update" AFTER INSERT ON t BEGIN REPLACE INTO u VALUES (1)`: true,
		`CREATE TRIGGER a AFTER UPDATE ON t BEGIN INSERT INTO u VALUES (1); END`:    false,
		`CREATE TRIGGER a BEFORE INSERT ON t BEGIN SELECT RAISE(ABORT, 'no'); END`:  false,
	} {
		if got := changesRowsOn(trigger, "insert"); got != want {
			t.Errorf("changesRowsOn(%s) = %v, want %v", trigger, got, want)
		}
	}
}
