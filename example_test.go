package tidewire_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// The members of a project get its tasks and its chat, and lose both with their membership.
func Example() {
	db, err := sqlite.OpenDatabase("app.db", sqlite.DatabaseOptions{}) // or postgres.Open
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	jwt, err := auth.NewJWT(auth.JWTOptions{Secret: []byte(os.Getenv("JWT_SECRET"))})
	if err != nil {
		log.Fatal(err)
	}
	node, err := tidewire.New(tidewire.Options{
		Database:       db,
		Authenticate:   tidewire.AuthenticateWith(jwt),
		Reauthenticate: tidewire.ReauthenticateWith(jwt),
	})
	if err != nil {
		log.Fatal(err)
	}
	err = errors.Join(
		node.Entity(tidewire.Entity{
			Name: "project", From: "projects",
			Visible: "id IN (SELECT project_id FROM members WHERE user_id = $actor.id)",
		}),
		node.Entity(tidewire.Entity{
			Name: "task", From: "tasks",
			Visible: "project_id IN VISIBLE project", Write: "TRUE", Writable: []string{"title"},
		}),
		node.Query(tidewire.Query{
			Name: "tasks", Guard: tidewire.Authenticated,
			Entity: "task", Where: "project_id = $project",
		}),
		node.Mutation(tidewire.Mutation{
			Name: "renameTask", Guard: tidewire.Authenticated,
			Write: &tidewire.Write{Entity: "task", Update: map[string]any{"title": "$title"}},
		}),
		node.Channel("chat.{id}", tidewire.ChannelOptions{
			Guard: tidewire.Authenticated,
			Row:   &tidewire.RowGuard{Entity: "project", Write: "TRUE"},
		}),
	)
	if err != nil {
		log.Fatal(err)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	go func() { log.Fatal(http.ListenAndServe(":8080", node)) }()
	if err := node.Run(ctx); err != nil { // until Ctrl-C; then it drains
		log.Fatal(err)
	}
}

// A server with rooms that members of an organisation may enter.
func ExampleNode_Channel() {
	jwt, err := auth.NewJWT(auth.JWTOptions{Secret: []byte(os.Getenv("JWT_SECRET"))})
	if err != nil {
		log.Fatal(err)
	}
	tw, err := tidewire.New(tidewire.Options{
		Authenticate:   tidewire.AuthenticateWith(jwt),
		Reauthenticate: tidewire.ReauthenticateWith(jwt),
	})
	if err != nil {
		log.Fatal(err)
	}
	err = tw.Channel("org.{org}.room.{room}", tidewire.ChannelOptions{
		Write:    true,
		Presence: true,
		Guard: func(_ context.Context, a tidewire.Access) error {
			if fmt.Sprint(a.Actor.Claims["org"]) != a.Params["org"] { // 7 or "7"
				return tidewire.ErrDenied
			}
			return nil
		},
	})
	if err != nil {
		log.Fatal(err)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	go func() { log.Fatal(http.ListenAndServe(":8080", tw)) }()
	if err := tw.Run(ctx); err != nil { // until Ctrl-C; then it drains
		log.Fatal(err)
	}
}

// A list that follows the database. Whoever changes it, each client sees only the cards of its
// organisation.
func ExampleNode_Query() {
	db, err := sqlite.OpenDatabase("app.db", sqlite.DatabaseOptions{}) // or postgres.Open
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	tw, err := tidewire.New(tidewire.Options{Database: db})
	if err != nil {
		log.Fatal(err)
	}
	// No query over the entity shows more than it does.
	err = tw.Entity(tidewire.Entity{Name: "card", From: "cards", Visible: "org = $actor.org", Columns: []string{"title", "position"}})
	if err != nil {
		log.Fatal(err)
	}
	err = tw.Query(tidewire.Query{
		Name: "board", Guard: tidewire.Public,
		Entity: "card", Where: "board_id = $board AND NOT archived", Order: "position", Limit: 100,
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := tw.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// The application publishes from where it changes its data.
func ExampleNode_Publish() {
	tw, err := tidewire.New(tidewire.Options{})
	if err != nil {
		log.Fatal(err)
	}
	if err := tw.Channel("org.{org}.room.{room}", tidewire.ChannelOptions{}); err != nil {
		log.Fatal(err)
	}
	p, err := tw.Publish(context.Background(), "org.7.room.1", map[string]string{"text": "hello"}, tidewire.PublishOptions{ID: "order-42"})
	fmt.Println(p.ID, err)
	// Output: order-42 <nil>
}
