//go:build unix

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/node/verdict"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/testenv"
)

func decodeConfig(text string) config.Config {
	return orPanic(config.Decode([]byte(text), func(string) string { return "" }, nil))
}

// inGo copies the fields of a declaration that have the same names, except the given ones.
func inGo[T any](declaration any, except ...string) (converted T) {
	var fields map[string]any
	orPanic(0, json.Unmarshal(orPanic(json.Marshal(declaration)), &fields))
	for _, name := range append(except, "Guard", "Policy") {
		delete(fields, name)
	}
	orPanic(0, json.Unmarshal(orPanic(json.Marshal(fields)), &converted))
	return converted
}

func guardInGo(guard string) tidewire.Guard {
	switch guard {
	case "public":
		return tidewire.Public
	case "authenticated", `actor.id != ""`:
		return tidewire.Authenticated
	}
	return func(context.Context, tidewire.Access) error { return nil }
}

// declareInGo makes the declarations of a file through the root package.
func declareInGo(n *tidewire.Node, cfg config.Config) error {
	var errs []error
	for _, r := range cfg.Rules {
		errs = append(errs, n.Rule(inGo[tidewire.Rule](r)))
	}
	for _, s := range cfg.Sets {
		errs = append(errs, n.Set(inGo[tidewire.Set](s)))
	}
	for _, e := range cfg.Entities {
		errs = append(errs, n.Entity(inGo[tidewire.Entity](e)))
	}
	for _, q := range cfg.Queries {
		converted := inGo[tidewire.Query](q, "Input")
		converted.Guard = guardInGo(q.Guard)
		converted.Input = map[string]tidewire.Param{}
		for _, p := range q.Input {
			converted.Input[p.Name] = inGo[tidewire.Param](p)
		}
		errs = append(errs, n.Query(converted))
	}
	for _, m := range cfg.Mutations {
		converted := inGo[tidewire.Mutation](m)
		converted.Guard = guardInGo(m.Guard)
		converted.Write = (*tidewire.Write)(m.Definition())
		errs = append(errs, n.Mutation(converted))
	}
	for _, o := range cfg.Objects {
		row := (*tidewire.RowGuard)(o.Row.Options())
		errs = append(errs, n.Object(o.Pattern, tidewire.ObjectOptions{Guard: guardInGo(o.Guard), Row: row}))
	}
	for _, d := range cfg.Documents {
		row := (*tidewire.RowGuard)(d.Row.Options())
		errs = append(errs, n.Document(d.Pattern, tidewire.DocumentOptions{Guard: guardInGo(d.Guard), Row: row, Updates: d.Updates}))
	}
	return errors.Join(errs...)
}

// runProgram returns the error with which the Go program of a file ends, or nil once it is ready.
func runProgram(t *testing.T, text string) error {
	t.Helper()
	cfg, quiet := decodeConfig(text), slog.New(slog.DiscardHandler)
	db, closeDB, err := server.OpenDatabase(t.Context(), cfg, quiet)
	if err != nil {
		t.Fatal(err)
	}
	defer closeDB()
	n := orPanic(tidewire.New(tidewire.Options{Database: db, Logger: quiet, DrainWindow: -1}))
	if err := declareInGo(n, cfg); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	testenv.Eventually(t, "the program ends or is ready", func() bool {
		ready := httptest.NewRecorder()
		n.ServeHTTP(ready, httptest.NewRequest(http.MethodGet, "/readyz", nil))
		return len(done) > 0 || ready.Code == http.StatusOK
	})
	stop()
	return <-done
}

// withAppended returns declarations in which the visible of each entity ends in a further test.
func withAppended(base, declarations, test string) string {
	var lists map[string][]map[string]any
	orPanic(0, yaml.Unmarshal([]byte(declarations), &lists))
	for _, e := range lists["entities"] {
		if visible, given := e["visible"].(string); given {
			e["visible"] = visible + test
		}
	}
	return base + string(orPanic(yaml.Marshal(lists)))
}

// A test that only keeps some users out lets every stranger pass, so it must excuse no slip.
func TestFileAndProgramRefuseTheSameMistakesWithABlockListToo(t *testing.T) {
	t.Parallel()
	for _, m := range slips {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			base := "addr: 127.0.0.1:0\n" + newWriteBed(t, "sqlite", slipSchema("sqlite")).config
			refuses := func(t *testing.T, test string) {
				text := withAppended(base, m.declarations(), test)
				wantConfigError(t, refusalOf(t, "serve", "-c", writeConfig(t, text)), m.says...)
				if m.onlyInFiles {
					return
				}
				err := runProgram(t, text)
				if err == nil {
					t.Fatalf("a Go program serves it with %q", test)
				}
				wantInText(t, err.Error(), m.says...)
			}
			refuses(t, "")
			t.Run("with a block list", func(t *testing.T) {
				testenv.Rare(t)
				refuses(t, " AND id NOT IN (SELECT author FROM blocks WHERE user_id = $actor.id)")
				refuses(t, " AND id <> $actor.id")
			})
		})
	}
}

func TestEachAcceptableCodeHasASlip(t *testing.T) {
	t.Parallel()
	for _, code := range verdict.Acceptable {
		if !slices.ContainsFunc(slips, func(m slip) bool { return strings.Contains(strings.Join(m.says, " "), code) }) {
			t.Errorf("no slip has %s", code)
		}
	}
}

// rightSetups leak nothing. They have the form of a [slip].
var rightSetups = []slip{
	{
		name: "clear completed", board: ownBoards + ownTasks,
		more: "mutations: [{name: clear, entity: task, delete: true, where: done, guard: authenticated}]",
	},
	{
		name: "empty my cart", board: sharedBoards,
		more: "mutations: [{name: empty, entity: board, delete: true, where: owner = $actor.id, guard: authenticated}]",
	},
	{
		name: "shop", board: "visible: owner = $actor.id OR $actor.role = 'admin', write: owner = $actor.id",
		more: "queries: [{name: myOrders, entity: board, where: owner = $actor.id, guard: authenticated}]\n" +
			"mutations: [{name: cancel, entity: board, update: {pinned: false}, guard: authenticated}]",
	},
	{name: "block and unblock", board: notBlocked + ownBlocks, more: blockAndUnblock},
	{
		name: "hiding those whom one has blocked", more: blockAndUnblock,
		board: "visible: shared AND id NOT IN (SELECT user_id FROM blocks WHERE author = $actor.id)" + ownBlocks,
	},
	{
		name: "blocks in both directions", more: blockAndUnblock,
		board: notBlocked + " AND id NOT IN (SELECT user_id FROM blocks WHERE author = $actor.id)" + ownBlocks,
	},
	{
		name: "block list in a named rule", board: "visible: shared AND NOT isBlocked(id)" + ownBlocks,
		more: blockAndUnblock + "\nrules: [{name: isBlocked, args: [a], where: $a IN (SELECT author FROM blocks WHERE user_id = $actor.id)}]",
	},
	{
		name: "block list in a set", board: "visible: shared AND id NOT IN SET blockers" + ownBlocks,
		more: blockAndUnblock + "\nsets: [{name: blockers, unfiltered: true, sql: SELECT author FROM blocks WHERE user_id = $actor.id}]",
	},
	{
		name: "muting", more: "mutations: [" + muteAndUnmute + "]",
		board: notBlocked + also("block, from: blocks, visible: user_id = $actor.id, writable: [author]"),
	},
	{
		name: "assigning to a profile", board: ownBoards + shifts,
		more: "mutations: [{name: m, entity: shift, update: {helper: $h}, guard: authenticated}]",
	},
	{
		name: "sharing with a user whom one cannot see",
		board: ownBoards + also("user, from: users, visible: id = $actor.id") +
			also("seat, from: seats, visible: team_id = $actor.team, writable: [user_id]"),
		more: "mutations: [{name: share, entity: seat, insert: {team_id: $actor.team, user_id: $user}, guard: authenticated}]",
	},
	{
		name: "assigning to a user", board: ownBoards + also("person, from: users, visible: email = $actor.email") +
			also("task, from: tasks, visible: team_id = $actor.team, writable: [author]"),
		more: "mutations: [{name: assign, entity: task, insert: {team_id: $actor.team, author: $to}, guard: authenticated}]",
	},
	{
		name: "checked reference", board: ownBoards + ownTasks + ", write: parent_id IS NULL OR parent_id IN VISIBLE task",
		more: "mutations: [{name: move, entity: task, update: {parent_id: $p}, guard: authenticated}]",
	},
	{
		name:  "membership behind a role",
		board: ownBoards + also("member, from: members, visible: user_id = $actor.id, writable: [workspace_id]"),
		more:  `mutations: [{name: join, entity: member, insert: {user_id: $actor.id, workspace_id: $w}, guard: actor.claims.role == "admin"}]`,
	},
	{
		name: "counter of a shared row", board: sharedBoards,
		more: "mutations: [{name: count, entity: board, increment: {parent_id: 1}, guard: authenticated}]",
	},
	{name: "public board", board: `visible: "TRUE"`, more: deleteBoard + "public}]"},
}

var ownBlocks = also("block, from: blocks, visible: author = $actor.id, writable: [user_id]")

const blockAndUnblock = "mutations: [{name: block, entity: block, insert: {author: $actor.id, user_id: $user}, guard: authenticated}, " +
	"{name: unblock, entity: block, delete: true, guard: authenticated}]"

const muteAndUnmute = "{name: mute, entity: block, insert: {author: $a, user_id: $actor.id}, " +
	"guard: authenticated}, {name: unmute, entity: block, delete: true, guard: authenticated}"

func TestRightSetupsStartWithoutAccept(t *testing.T) {
	t.Parallel()
	for _, m := range rightSetups {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			text := "addr: 127.0.0.1:0\ntiming: {drain_window: 0s}\n" + newWriteBed(t, "sqlite", verdictSchema).config + m.declarations()
			if err := refusalOf(t, "serve", "-c", writeConfig(t, text)); err != nil {
				t.Errorf("the file: %v", err)
			}
			if err := runProgram(t, text); err != nil {
				t.Errorf("a Go program: %v", err)
			}
		})
	}
}

// A team that upgrades learns all its steps from one run, also those that need the database.
func TestDoctorNamesEveryRefusalAtOnce(t *testing.T) {
	t.Parallel()
	old := slip{
		board: sharedBoards + ownTasks + also("seat, from: seats, visible: team_id = $actor.id") +
			also("note, from: notes, visible: parent_id = $actor.org AND id > 1 OR id NOT IN (SELECT author FROM blocks WHERE user_id = $actor.id)"),
		more: deleteBoard + isVerified + "}, {name: move, entity: task, update: {parent_id: $p}, guard: authenticated}]",
	}
	out, _, err := tw(t, nil, "doctor", "-c", writeConfig(t, newWriteBed(t, "sqlite", verdictSchema).config+old.declarations()))
	if err == nil {
		t.Error("doctor passes")
	}
	wantInText(t, out, noWriteRule, "RULE_WRONG_TABLE", "REFERENCE_UNCHECKED", "RULE_WITHOUT_PARENTHESES")
}
