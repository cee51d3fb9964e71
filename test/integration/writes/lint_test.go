package writes_test

import (
	"log/slog"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestNodeWarnsOfWritesThatDoNotDoWhatTheySeemTo(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onPostgres, nil)
	w.exec("CREATE TABLE likes (id serial PRIMARY KEY, who text UNIQUE, n int, gone timestamptz)")
	var log testenv.Buffer
	w.node = w.newNode(slog.New(slog.NewTextHandler(&log, nil)))
	check(w.node.Rule(tidewire.Rule{Name: "alive", Args: []string{"at"}, Where: "$at IS NULL"}))
	check(w.node.Entity(tidewire.Entity{Name: "like", From: "likes", Visible: "alive(gone)", Write: "n < 5"}))
	check(w.node.Entity(tidewire.Entity{Name: "fixed", From: "likes", Update: "FALSE"}))
	like, gone := object{"who": "$actor.id"}, object{"gone": "$now"}
	count := tidewire.Step{Entity: "ticket", Key: object{"id": "$id"}, Increment: object{"votes": 1}}
	warnings := map[string]string{
		w.declare(tidewire.Write{Entity: "like", Update: gone}):                                   "may_hide: [gone]",
		w.declare(steps(tidewire.Step{Entity: "like", Insert: object{"n": 5}})):                   "WRITE_ALWAYS_FORBIDDEN",
		w.declare(tidewire.Write{Entity: "like", Upsert: object{"id": "$id"}}):                    "does not advance its sequence",
		w.declare(steps(tidewire.Step{Entity: "like", Upsert: like, On: []string{"who"}}, count)): "counts again",
		w.declare(tidewire.Write{Entity: "like", Update: gone, MayHide: []string{"gone"}}):        "",
		w.declare(tidewire.Write{Entity: "fixed", Update: gone}):                                  "",
		w.declare(steps(tidewire.Step{Entity: "like", Insert: like}, count)):                      "",
	}
	app.Run(t, w.node.Run)
	testenv.Eventually(t, "four warnings", func() bool { return strings.Count(log.String(), "declared incorrectly") >= 4 })
	for name, want := range warnings {
		_, rest, warned := strings.Cut(log.String(), name)
		line, _, _ := strings.Cut(rest, "\n")
		if warned != (want != "") || !strings.Contains(line, want) {
			t.Errorf("the warning is %q, want %q", line, want)
		}
	}
}
