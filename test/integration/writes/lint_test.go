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
	w.exec("CREATE TABLE likes (id serial PRIMARY KEY, who text UNIQUE, n int)")
	var log testenv.Buffer
	w.node = w.newNode(slog.New(slog.NewTextHandler(&log, nil)))
	check(w.node.Entity(tidewire.Entity{Name: "like", From: "likes", Write: "n < 5"}))
	like := object{"who": "$actor.id"}
	count := tidewire.Step{Entity: "ticket", Key: object{"id": "$id"}, Increment: object{"votes": 1}}
	warnings := map[string]string{
		w.declare(tidewire.Write{Entity: "like", Upsert: object{"id": "$id"}}):                    "does not advance its sequence",
		w.declare(steps(tidewire.Step{Entity: "like", Upsert: like, On: []string{"who"}}, count)): "counts again",
		w.declare(steps(tidewire.Step{Entity: "like", Insert: like}, count)):                      "",
	}
	app.Run(t, w.node.Run)
	testenv.Eventually(t, "two warnings", func() bool { return strings.Count(log.String(), "declared incorrectly") >= 2 })
	for name, want := range warnings {
		_, rest, warned := strings.Cut(log.String(), name)
		line, _, _ := strings.Cut(rest, "\n")
		if warned != (want != "") || !strings.Contains(line, want) {
			t.Errorf("the warning is %q, want %q", line, want)
		}
	}
}
