package cli

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/testenv"
)

// appDB is an application's database. Its owner is not a superuser.
type appDB struct {
	t                *testing.T
	url, admin, role string
}

func newAppDB(t *testing.T, admin, ddl string) *appDB {
	t.Helper()
	testenv.Slow(t)
	u, _ := url.Parse(admin)
	name := u.Path[1:]
	u.User = url.User("owner_" + name)
	db := &appDB{t, u.String(), admin, u.User.Username()}
	db.super("CREATE ROLE " + db.role + " LOGIN REPLICATION; ALTER DATABASE " + name + " OWNER TO " + db.role)
	db.sql(ddl)
	return db
}

// psql returns the first value of the last result.
func psql(url, sql string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	conn, err := pgconn.Connect(ctx, url)
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil || len(results) == 0 || len(results[len(results)-1].Rows) == 0 {
		return "", err
	}
	return string(results[len(results)-1].Rows[0][0]), nil
}

func (db *appDB) as(url, sql string) string {
	db.t.Helper()
	value, err := psql(url, sql)
	if err != nil {
		db.t.Fatalf("%s: %v", sql, err)
	}
	return value
}

func (db *appDB) sql(sql string) string   { db.t.Helper(); return db.as(db.url, sql) }
func (db *appDB) super(sql string) string { db.t.Helper(); return db.as(db.admin, sql) }

func (db *appDB) want(sql, want string) {
	db.t.Helper()
	if got := db.super(sql); got != want {
		db.t.Errorf("%s = %q, want %q", sql, got, want)
	}
}

func (db *appDB) dump() string {
	db.t.Helper()
	out, err := exec.Command(testenv.PostgresBin(db.t, "pg_dump"), "-s", db.admin).CombinedOutput()
	if err != nil {
		db.t.Fatalf("pg_dump: %v: %s", err, out)
	}
	return regexp.MustCompile(`(?m)^\\(un)?restrict .*`).ReplaceAllString(string(out), "")
}

func (db *appDB) config(declarations string) string {
	return openConfig + "streams: {objects: memory}\ndatabase: " + db.url + "\n" + declarations
}

// doctor checks doctor's verdict and output, and returns the fix that follows the expected text.
func (db *appDB) doctor(declarations string, ok bool, want string) (fix string) {
	db.t.Helper()
	out, _, err := tw(db.t, nil, "doctor", "--verbose", "-c", writeConfig(db.t, db.config(declarations)))
	_, rest, found := strings.Cut(out, want)
	if (err == nil) != ok || !found {
		db.t.Fatalf("doctor = %v, want success %v and %q in:\n%s", err, ok, want, out)
	}
	_, fix, _ = strings.Cut(rest, "fix: ")
	fix, _, _ = strings.Cut(fix, "\n")
	return fix
}

func callAPI(t *testing.T, method, url, bearer, key, body string) (int, string) {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	req.Close = true
	req.Header.Set("Authorization", "Bearer "+bearer)
	req.Header.Set("Idempotency-Key", key)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	out, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(out)
}

func tryMutation(t *testing.T, s *running, name, key, input string) (int, string) {
	t.Helper()
	return callAPI(t, "POST", s.url+"/v1/mutations/"+name, token(t, "ann", nil), key, `{"input":`+input+`}`)
}

func applyMutation(t *testing.T, s *running, name, key, input string) string {
	t.Helper()
	code, body := tryMutation(t, s, name, key, input)
	if code != 200 {
		t.Errorf("%s(%s) = %d %s", name, input, code, body)
	}
	return body
}

func readQuery(t *testing.T, s *running, name, input, actor string) (int, string) {
	t.Helper()
	params := url.Values{"input": {input}}
	if actor != "" {
		params.Set("actor", actor)
	}
	return callAPI(t, "GET", s.url+"/v1/queries/"+name+"?"+params.Encode(), "backend-key-0123456789", "", "")
}
