package query

import (
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// The text that reaches the database has the tokens that were checked.
func FuzzLexStatement(f *testing.F) {
	for _, s := range []string{"SELECT count(*) AS n FROM t WHERE a = $a; -- x", `SELECT $x$'$x$, E'\'' /* /* */ */`, "SELECT [a;], `b` -/**/- $actor.a.b"} {
		f.Add(s, false)
		f.Add(s, true)
	}
	f.Fuzz(func(t *testing.T, s string, sqlite bool) {
		engine, written := row.Engine(bit(sqlite)), ""
		text, err := lexStatement(s, engine)
		if err != nil {
			return
		}
		for i := range text {
			written += spaced(text, i)
		}
		again, err := lexStatement(written, engine)
		if err != nil || !slices.EqualFunc(text, again, func(a, b sqltext.Token) bool { return a.Raw == b.Raw }) || producerOf(text, "n") != producerOf(again, "n") {
			t.Fatalf("%q became %q: %v", s, written, err)
		}
	})
}
