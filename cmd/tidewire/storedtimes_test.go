package main

import (
	"strings"
	"testing"
)

func TestTimesInAnotherFormatThanTheStoredOnesAreReported(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, `CREATE TABLE posts (id TEXT NOT NULL PRIMARY KEY, createdAt DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP,
			updatedAt DATETIME, seen INTEGER, sent DATETIME, due TEXT, agreed TEXT DEFAULT CURRENT_TIMESTAMP, unused DATETIME);
		INSERT INTO posts VALUES ('a', 1798159633000, 1798159633000, 1798159633, '2026-12-25T00:47:13.000+00:00',
			'2026-12-25T00:47:13.000', '2026-12-25 00:47:13', NULL)`)
	config := func(insert, update string) string {
		return openConfig + "streams: {objects: memory}\ndatabase: sqlite:" + path + `
entities: [{name: post, from: posts}]
mutations:
  - {name: add, entity: post, insert: {id: $id, ` + insert + `}, guard: public}
  - {name: touch, entity: post, update: {due: $now, unused: $now, ` + update + `}, guard: public}`
	}
	doctor := func(yaml string) string {
		out, _, err := tw(t, nil, "doctor", "-c", writeConfig(t, yaml))
		if err != nil {
			t.Fatalf("doctor: %v\n%s", err, out)
		}
		return out
	}

	guessed := config("updatedAt: $now", "seen: $now, sent: $now")
	fixes := []string{"set createdAt: $now.ms", "set updatedAt: $now.ms", "set seen: $now.s", "set sent: $now.iso"}
	for _, out := range []string{doctor(guessed), serve(t, guessed, nil).logWith("holds times as", len(fixes))} {
		wantInText(t, out, fixes...)
		if n := strings.Count(out, "holds times as"); n != len(fixes) {
			t.Errorf("%d warnings, want %d:\n%s", n, len(fixes), out)
		}
	}
	if out := doctor(config("createdAt: $now.ms, updatedAt: $now.ms", "seen: $now.s, sent: $now.iso")); strings.Contains(out, "holds times as") {
		t.Errorf("a warning after the fixes:\n%s", out)
	}
}
