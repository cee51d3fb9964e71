package endpoints_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"net/http"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/endpoints"
)

// mysql is a driver and its connection, on which each statement succeeds.
type mysql struct {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
}

func (m mysql) Open(string) (driver.Conn, error) { return m, nil }
func (mysql) Close() error                       { return nil }
func (mysql) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	return driver.ResultNoRows, nil
}

var registerMySQL = sync.OnceFunc(func() { sql.Register("mysql", mysql{}) })

func TestRequestNamesItsMySQLDatabase(t *testing.T) {
	registerMySQL()
	db, err := endpoints.Open("mysql", "ann:a/b@unix(/run/mysql)/shop,2?parseTime=true")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	s := newSite(t)
	get(endpoints.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := db.ExecContext(r.Context(), "SELECT 2"); err != nil {
			t.Error(err)
		}
		page(document)(w, r)
	}), s.opts), "/")
	if got, want := s.sent.Get("Tidewire-Database"), "shop%2C2"; got != want {
		t.Errorf("Tidewire-Database = %q, want %q", got, want)
	}
}
