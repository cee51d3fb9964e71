package demo

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// backend stands for the application beside which Tidewire runs. It signs users in, and writes to
// the database. It never tells the node of such a write.
type backend struct {
	// db has connections of its own, as another program would.
	db      *sqlite.Database
	node    *tidewire.Node
	secret  []byte // signs tokens
	replies *replies
}

// statements are all that the buttons of the page can run. Each takes the id of a project.
var statements = map[string]string{
	"remove-bob": "DELETE FROM members WHERE project_id = %[1]d AND user_id = 'bob-%[1]d'",
	"add-bob":    "INSERT OR IGNORE INTO members VALUES (%[1]d, 'bob-%[1]d', 'editor')",
	"write":      "INSERT INTO tasks (project_id, title) VALUES (%d, 'Added by SQL')",
}

// action does something in a project, and returns the JSON response.
type action func(ctx context.Context, project int64) (any, error)

// handler serves the requests below /demo/project/. It refuses those from another origin.
func (b *backend) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /demo/project/sign-in", b.serve(b.signIn))
	mux.Handle("POST /demo/project/reply", b.serve(b.startReply))
	mux.Handle("POST /demo/project/ensure-reply", b.serve(b.ensureReply))
	for name, format := range statements {
		mux.Handle("POST /demo/project/"+name, b.serve(func(ctx context.Context, project int64) (any, error) {
			statement := fmt.Sprintf(format, project)
			return statement, b.exec(ctx, statement)
		}))
	}
	return http.NewCrossOriginProtection().Handler(mux)
}

// serve runs an action in the project of the browser whose secret the request has.
func (b *backend) serve(act action) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		secret := r.Header.Get("Demo-Secret")
		if len(secret) < minSecret || len(secret) > maxSecret {
			http.Error(w, fmt.Sprintf("Demo-Secret must have %d to %d bytes", minSecret, maxSecret), http.StatusBadRequest)
			return
		}
		var response any
		project, err := b.projectOf(r.Context(), fmt.Sprintf("%x", sha256.Sum256([]byte(secret))))
		if err == nil {
			response, err = act(r.Context(), project)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(response)
	}
}

// projectOf returns the id of a visitor's project, which the first call creates.
func (b *backend) projectOf(ctx context.Context, visitor string) (project int64, err error) {
	isNew := false
	err = b.db.Write(ctx, func(tx *sqlite.Tx) (err error) {
		project, err = findProject(tx, visitor)
		isNew = err == nil && project == 0
		if isNew {
			project, err = createProject(tx, visitor)
		}
		return err
	})
	if err == nil && isNew {
		greeting := map[string]string{"text": "Ann added Bob to the launch."}
		_, err = b.node.Publish(ctx, fmt.Sprint("chat.", project), greeting, tidewire.PublishOptions{})
	}
	return project, err
}

// signIn returns a token for each of the two users. Bob gets his also while he is no member.
func (b *backend) signIn(_ context.Context, project int64) (any, error) {
	ann, annErr := guestToken(b.secret, fmt.Sprint("ann-", project), tokenLife)
	bob, bobErr := guestToken(b.secret, fmt.Sprint("bob-", project), tokenLife)
	return map[string]any{"project": project, "ann": ann, "bob": bob}, errors.Join(annErr, bobErr)
}

// startReply begins a stream, and stores its name in the project's row, which the page follows.
func (b *backend) startReply(ctx context.Context, project int64) (any, error) {
	name := fmt.Sprintf("reply.%d.%s", project, rand.Text())
	if err := b.replies.start(name); err != nil {
		return nil, err
	}
	return name, b.exec(ctx, "UPDATE projects SET reply = ? WHERE id = ?", name, project)
}

// ensureReply starts a reply unless the project has one. A stream does not outlive a restart if it
// is kept in memory, so the stored name alone does not tell.
func (b *backend) ensureReply(ctx context.Context, project int64) (any, error) {
	var name string
	err := b.db.Write(ctx, func(tx *sqlite.Tx) error {
		rows, err := tx.Query("SELECT reply FROM projects WHERE id = ? AND reply IS NOT NULL", project)
		if len(rows) > 0 {
			name = rows[0][0].Text()
		}
		return err
	})
	if err != nil || name != "" && b.replies.exists(ctx, name) {
		return name, err
	}
	return b.startReply(ctx, project)
}

func (b *backend) exec(ctx context.Context, statement string, args ...any) error {
	return b.db.Write(ctx, func(tx *sqlite.Tx) error {
		_, err := tx.Exec(statement, args...)
		return err
	})
}
