//go:build unix

package cli

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/postgres"
)

// declareRenameCard has the guide's block, to the letter.
func declareRenameCard(node *tidewire.Node, members tidewire.Guard, pool *pgxpool.Pool) (err error) {
	type RenameCard struct {
		ID    int64  `json:"id"`
		Title string `json:"title"`
	}
	err = node.Mutation(tidewire.Mutation{
		Name:  "renameCard",
		Guard: members,
		Run: postgres.Mutate(pool, func(ctx context.Context, tx pgx.Tx, c *mutation.Call, in RenameCard) (any, error) {
			if in.Title == "" {
				return nil, mutation.Refuse("TITLE_EMPTY", "a card needs a title")
			}
			_, err := tx.Exec(ctx, `UPDATE cards SET title = $1 WHERE id = $2 AND org = $3`, in.Title, in.ID, c.Actor.Claims["org"])
			return nil, err
		}),
	})
	return err
}

func TestGoFunctionOfTheDocumentationWritesForItsOrganization(t *testing.T) {
	t.Parallel()
	_, printed, _ := strings.Cut(fileText("../../docs/guides/mutations.md"), "```go\n")
	printed, _, _ = strings.Cut(printed, "\n```")
	if printed == "" || !strings.Contains(fileText("docs_mutation_test.go"), strings.ReplaceAll(printed, "\n", "\n\t")) {
		t.Fatalf("the guide has another function:\n%s", printed)
	}

	pool := orPanic(pgxpool.New(t.Context(), testenv.Postgres(t)))
	defer pool.Close()
	orPanic(pool.Exec(t.Context(), `CREATE TABLE cards AS SELECT 1 AS id, 'acme' AS org, 'Old' AS title`))
	node := orPanic(tidewire.New(tidewire.Options{Logger: slog.New(slog.DiscardHandler)}))
	if err := declareRenameCard(node, tidewire.Authenticated, pool); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = node.Run(ctx) })
	defer running.Wait()
	defer cancel()

	rename := func(org, title string) error {
		actor := tidewire.Actor{ID: "ann", Claims: map[string]any{"org": org}}
		_, err := node.Mutate(ctx, actor, "renameCard", map[string]any{"id": 1, "title": title}, tidewire.MutateOptions{})
		return err
	}
	if err := errors.Join(rename("acme", "New"), rename("other", "Theirs")); err != nil {
		t.Fatal(err)
	}
	if refusal, ok := errors.AsType[*mutation.Refusal](rename("acme", "")); !ok || refusal.Reason != "TITLE_EMPTY" {
		t.Errorf("an empty title got %v", refusal)
	}
	var title string
	if err := pool.QueryRow(ctx, "SELECT title FROM cards").Scan(&title); err != nil || title != "New" {
		t.Errorf("the title is %q, %v", title, err)
	}
}
