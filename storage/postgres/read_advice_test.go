package postgres

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestOnlyAServerWithASynchronousStandbyIsToldToCheckIt(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	conn, err := pgconn.Connect(t.Context(), testenv.NewServer(t).URL)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	namesStandby := func() bool {
		var log bytes.Buffer
		d := &Database{log: slog.New(slog.NewTextHandler(&log, nil))}
		d.warnOfHiddenCommit(t.Context(), conn, 1)
		return strings.Contains(log.String(), "standby")
	}
	if namesStandby() {
		t.Error("the log names a standby, although there is none")
	}
	for _, sql := range []string{"ALTER SYSTEM SET synchronous_standby_names = 'other'", "SELECT pg_reload_conf()"} {
		if _, err := script(t.Context(), conn, sql); err != nil {
			t.Fatal(err)
		}
	}
	testenv.Eventually(t, "the log names the standby", namesStandby)
}
