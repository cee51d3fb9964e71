package mysql

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestRewrite(t *testing.T) {
	t.Parallel()
	got, order := rewrite(`SELECT '$1', "public", "$2" FROM "public"."t" WHERE a = $2 OR b IN ($1, $2)`, `my"shop`)
	const want = `SELECT '$1', "public", "$2" FROM "my""shop"."t" WHERE a = ? OR b IN (?, ?)`
	if got != want || !slices.Equal(order, []int{1, 0, 1}) {
		t.Errorf("rewrite = %s, %v", got, order)
	}
}

const definition = `CREATE TABLE "tasks" (
  "constraint" int COMMENT 'CONSTRAINT "a" FOREIGN KEY ("a") REFERENCES "b" ("c") ON DELETE CASCADE',
  CONSTRAINT "plain" FOREIGN KEY ("a") REFERENCES "b" ("c") ON DELETE NO ACTION,
  CONSTRAINT "pair" FOREIGN KEY ("a", "x"", y") REFERENCES "cascade" ("b", "c") ON DELETE SET NULL ON UPDATE CASCADE,
  CONSTRAINT "far" FOREIGN KEY ("a") REFERENCES "other"."t" ("id") ON UPDATE SET NULL,
  CONSTRAINT "check" CHECK ("a" is not null)
) ENGINE=InnoDB`

func TestActingForeignKeys(t *testing.T) {
	t.Parallel()
	want := []foreignKey{
		{parent: "cascade", columns: []string{"a", `x", y`}, targets: []string{"b", "c"}, onDelete: setNull, onUpdate: cascade},
		{database: "other", parent: "t", columns: []string{"a"}, targets: []string{"id"}, onUpdate: setNull},
	}
	if got := actingForeignKeys(definition); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func FuzzDefinition(f *testing.F) {
	f.Add(definition)
	f.Fuzz(func(t *testing.T, text string) {
		if keys := actingForeignKeys(text); len(keys) > strings.Count(text, "\n")+1 {
			t.Errorf("%d keys in fewer lines", len(keys))
		}
	})
}

func TestHasName(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		statement, name string
		want            bool
	}{
		{"truncate users", "Users", true},
		{"alter table `shop`.`users` add a int", "users", true},
		{"/*!40000 alter table users disable keys */", "users", true},
		{"rename table users_old to x, users to y", "users", true},
		{"drop table `a``b`", "a`b", true},
		{"drop table `zoë`", "ZOË", true},
		{"alter table admin_users add users2 int", "users", false},
	} {
		if got := hasName(c.statement, c.name); got != c.want {
			t.Errorf("hasName(%q, %q) = %t", c.statement, c.name, got)
		}
	}
}

func TestServersThatAreRefused(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]string{
		"8.0.30-Vitess":       "this server offers no binary log",
		"8.0.11-TiDB-v7.5.0":  "this server offers no binary log",
		"5.7.44-log":          "MySQL 8.0 or MariaDB 10.11 is needed",
		"10.6.18-MariaDB-log": "MySQL 8.0 or MariaDB 10.11 is needed",
		"8.0.35":              "",
		"11.4.2-MariaDB":      "",
	} {
		findings := (&server{variables: map[string]string{"version": version}}).checkVersion()
		if (len(findings) == 0) != (want == "") || want != "" && !strings.HasPrefix(findings[0].Cause, want) {
			t.Errorf("%s: got %v, want %q", version, findings, want)
		}
	}
}
