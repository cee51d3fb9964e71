package relations_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestIncludeByAPaddedColumnTellsTextKeysApart(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(`CREATE TABLE page (id integer PRIMARY KEY, slug text UNIQUE); CREATE TABLE tag (id integer PRIMARY KEY);
		CREATE TABLE note (id integer PRIMARY KEY, page char(3) REFERENCES page (slug), tag integer REFERENCES tag);
		CREATE TABLE cover (page char(3) PRIMARY KEY REFERENCES page (slug), id integer);
		INSERT INTO page VALUES (1, 'a'), (2, 'a '); INSERT INTO tag VALUES (7)`)
	e := start(db)
	declareTables(t, e, "page", "note", "tag", "cover")
	for _, c := range []struct {
		inc  query.Include
		want string
	}{
		{query.Include{Many: "note", By: "page"}, "[{id:1,x:[{id:5}]},{id:2,x:[]}]"},
		{query.Include{One: "note", By: "page"}, "[{id:1,x:{id:5}},{id:2,x:null}]"},
		{query.Include{Count: "note", By: "page"}, "[{id:1,x:1},{id:2,x:0}]"},
		{query.Include{Count: "cover", By: "page"}, "[{id:1,x:1},{id:2,x:0}]"},
		{query.Include{Many: "tag", Through: "note (page, tag)"}, "[{id:1,x:[{id:7}]},{id:2,x:[]}]"},
	} {
		db.exec("DELETE FROM note; DELETE FROM cover")
		openedBefore := must(e.try(including("page", c.inc), ""))
		db.exec("INSERT INTO note VALUES (5, 'a', 7); INSERT INTO cover VALUES ('a', 6)")
		e.wantRows(openedBefore, c.want)
		e.wantRows(must(e.try(including("page", c.inc), "")), c.want)
	}
}

// An application may store a padded key in a text column as it has read it.
func TestIncludeFindsAPaddedKeyByItsCopy(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(`CREATE TABLE land (id char(3) PRIMARY KEY, code char(3) UNIQUE);
		CREATE TABLE city (id integer PRIMARY KEY, undeclared text, declared text REFERENCES land (code));
		INSERT INTO land VALUES ('a', 'b'); INSERT INTO city VALUES (1, 'a  ', 'b  ')`)
	e := start(db)
	declareTables(t, e, "land", "city")
	for _, on := range []map[string]string{{"id": "undeclared"}, {"code": "declared"}} {
		e.wantRows(must(e.try(including("city", query.Include{Count: "land", On: on}), "")), "[{id:1,x:1}]")
	}
}
