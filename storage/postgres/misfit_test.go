package postgres

import (
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/feed"
)

func TestErrorInAFunctionDoesNotBlameTheTable(t *testing.T) {
	const where = "PL/pgSQL function season() line 1 at assignment"
	err := misfit(&pgconn.PgError{Code: "42883", Message: "function salt() does not exist", Where: where})
	text := err.Error()
	if strings.Contains(text, "altered") || !strings.Contains(text, where) || !strings.Contains(text, "search_path") {
		t.Errorf("the error is %q, want the function and the search path in place of an alteration", text)
	}
	if !errors.Is(err, feed.ErrAltered) || sqlState(err) != "42883" {
		t.Errorf("the error %v has lost its causes", err)
	}
}
