package cli

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/doctor"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

func doctorSays(t *testing.T, yaml string) (string, error) {
	t.Helper()
	out, _, err := tw(t, nil, "doctor", "--verbose", "-c", writeConfig(t, "streams: {objects: memory}\nlimits: {connections: 10}\n"+yaml))
	return out, err
}

func TestDoctorDeclaresWhatAServerDeclares(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, cardsDDL)
	good := "database: sqlite:" + path + `
entities:
  - {name: card, from: cards, visible: org = $actor.org, hide: [secret], write: "TRUE"}
queries:
  - {name: all, entity: card, guard: public}
  - {name: ten, entity: card, order: title, limit: 10, guard: public}
`
	out, err := doctorSays(t, good)
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	for _, want := range []string{`ok    query "all": routed, table main.cards`, `ok    query "ten": windowed, table main.cards`, "ok    database: sqlite"} {
		if !strings.Contains(out, want+"\n") {
			t.Errorf("no %q in\n%s", want, out)
		}
	}

	out, err = doctorSays(t, good+`  - {name: hidden, entity: card, columns: [secret], guard: public}
  - {name: itself, from: cards, guard: public}
  - {name: wrong, entity: card, where: titel = 'x', guard: public}
`)
	if !errors.Is(err, doctor.ErrUnwell) {
		t.Errorf("%v, want %v", err, doctor.ErrUnwell)
	}
	for _, want := range []string{
		`ok    query "all"`, `FAIL  CONFIG_INVALID: queries[2] "hidden": entity "card" does not show column "secret"`,
		`FAIL  CONFIG_INVALID: queries[3] "itself": the table cards belongs to an entity`, `FAIL  CONFIG_INVALID: queries[4] "wrong": where at 1`,
	} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	if strings.Contains(out, "ok    database") {
		t.Errorf("the database is said to be well:\n%s", out)
	}

	out, err = doctorSays(t, "database: sqlite:"+path+`
entities:
  - {name: a, from: cards, writable: [titel]}
  - {name: b, from: cards, write: titel = 'x'}
`)
	for _, want := range []string{`entities[0] "a": writable: table main.cards has no column "titel"`, `entities[1] "b": write at 1: table main.cards has no column "titel"`} {
		if !strings.Contains(out, want) {
			t.Errorf("%v, no %q in\n%s", err, want, out)
		}
	}
}

// Reading takes fewer rights than writing, and the setup of many databases ends there.
func TestDoctorFindsTablesThatMutationsMayNotWriteTo(t *testing.T) {
	t.Parallel()
	pg := testenv.NewServer(t)
	pg.Exec("psql", "-X", pg.URL, "-c", `CREATE TABLE cards (id int PRIMARY KEY, title text)`, "-c", `CREATE ROLE app LOGIN REPLICATION`,
		"-c", `GRANT SELECT ON cards TO app`, "-c", `GRANT CREATE ON SCHEMA public TO app`, "-c", `CREATE PUBLICATION tidewire FOR TABLE cards`)
	out, err := doctorSays(t, "database: "+strings.Replace(pg.URL, "postgres@", "app@", 1)+`
entities: [{name: card, from: cards, writable: [title]}]
mutations:
  - {name: rename, entity: card, update: {title: $title}, guard: public}
  - {name: delete, entity: card, delete: true, guard: public}
`)
	if want := `fix: GRANT UPDATE, DELETE ON "public"."cards" TO "app"`; !errors.Is(err, doctor.ErrUnwell) || !strings.Contains(out, want) {
		t.Errorf("%v, no %q in\n%s", err, want, out)
	}
}

// nobody returns a loopback address on which nothing listens.
func nobody(t *testing.T) string {
	t.Helper()
	return "127.0.0.1:" + testenv.FreePort(t)
}

func TestServeWaitsForPostgreSQLAndDoctorSaysSo(t *testing.T) {
	t.Parallel()
	yaml := "database: postgres://app:hunter2@" + nobody(t) + "/app?sslmode=disable\n"
	out, err := doctorSays(t, yaml)
	if !errors.Is(err, doctor.ErrUnwell) || !strings.Contains(out, "FAIL  PG_UNREACHABLE: ") || strings.Contains(out, "CONFIG_INVALID") || strings.Contains(out, "hunter2") {
		t.Errorf("%v\n%s", err, out)
	}
	s := start(t, nil, "serve", "-c", writeConfig(t, "addr: 127.0.0.1:0\n"+yaml))
	testenv.Eventually(t, "a second try", func() bool { return strings.Contains(s.stderr.String(), "attempt=2") })
	if log := s.stderr.String(); !strings.Contains(log, "level=WARN") || !strings.Contains(log, "connection refused") || strings.Contains(log, "hunter2") {
		t.Errorf("logged %s", log)
	}
	if err := s.stop(); err != nil {
		t.Errorf("stopped with %v", err)
	}
}

func TestServeBeginsWhenPostgreSQLComes(t *testing.T) {
	t.Parallel()
	pg := testenv.NewServer(t)
	pg.Stop()
	s := start(t, nil, "serve", "-c", writeConfig(t, "addr: 127.0.0.1:0\ntiming: {drain_window: 0s}\ndatabase: "+pg.URL+"\n"))
	testenv.Eventually(t, "a warning", func() bool { return strings.Contains(s.stderr.String(), "database unreachable") })
	pg.Start()
	s.wait("listening on ")
	if err := s.stop(); err != nil {
		t.Error(err)
	}
	_, _, err := tw(t, nil, "serve", "-c", writeConfig(t, "addr: 127.0.0.1:0\ndatabase: "+strings.Replace(pg.URL, "/postgres?", "/nothing?", 1)+"\n"))
	wantConfigError(t, err, `database "nothing" does not exist`)
}

// refused is an error of the server.
type refused string

func (r refused) Error() string    { return string(r) }
func (r refused) SQLState() string { return string(r) }

func TestARefusalOfPostgreSQLEndsServe(t *testing.T) {
	t.Parallel()
	for state, want := range map[refused]bool{"57P03": true, "53300": true, "08006": true, "28P01": false, "28000": false, "3D000": false, "42501": false, "42704": false} {
		if got := server.Away(errors.Join(errors.New("connect"), state)); got != want {
			t.Errorf("%s: %v", string(state), got)
		}
	}
	_, _, err := server.OpenDatabase(t.Context(), config.Config{Database: "postgres://127.0.0.1:port/app"}, slog.New(slog.DiscardHandler))
	wantConfigError(t, err)
	begin := time.Now()
	if _, _, err := server.AwaitDatabase(t.Context(), config.Config{Database: "postgres://127.0.0.1:port/app"}, slog.New(slog.DiscardHandler)); wire.AsError(err).Code != wire.CodeConfigInvalid || time.Since(begin) > testenv.Patience {
		t.Error(err)
	}
}
