//go:build unix

package faults

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/server/app"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

const appSecret = "0123456789abcdef0123456789abcdef"

// backend is a running application of examples/backends.
type backend struct {
	t       *testing.T
	run     string // a command for the shell
	dir     string
	env     []string
	url     string
	process *exec.Cmd
	log     bytes.Buffer // may be read when ended is closed
	ended   chan struct{}
	db      *pgx.Conn
}

// They are installed as their reader does it, or with the packages of the system where the registry
// cannot be reached.
func TestBackendsDoAWriteOnce(t *testing.T) {
	testenv.Rare(t)
	for _, c := range []struct{ name, installer, install, run string }{
		{
			"rails", "bundle",
			"bundle install --local || { bundle config set --local path vendor && bundle install; }",
			"bundle exec puma --bind tcp://127.0.0.1:$PORT",
		},
		{
			"django", "python3",
			"python3 -m venv env && env/bin/pip install --retries 0 -r requirements.txt || { rm -rf env && micromamba create -y -p ./env -c conda-forge django psycopg; }",
			"env/bin/python app.py runserver $PORT",
		},
		{
			"laravel", "composer",
			`composer install --no-interaction || { mkdir -p vendor && echo '<?php require "Illuminate/autoload.php";' >vendor/autoload.php && php vendor/autoload.php; }`,
			"php -S 127.0.0.1:$PORT index.php",
		},
		{"node", "npm", installNode(t), "npm start"},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.Program(t, c.installer)
			b := newBackend(t, c.name, c.install, c.run)
			t.Run("at once", b.testAtOnce)
			t.Run("cut", b.testCut)
			t.Run("database lost", b.testDatabaseLost)
			t.Run("killed", b.testKilled)
			t.Run("refused", b.testRefused)
			t.Run("other keys", b.testOtherKeys)
			t.Run("called", b.testCalled)
			t.Run("without a secret", b.testWithoutSecret)
		})
	}
}

// installNode returns the command that installs the Node example. Its lock file leaves out
// tidewire, which is bundled from the source, because other tests may be rebuilding js/dist.
func installNode(t *testing.T) string {
	js, err := filepath.Abs("../../js")
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`npm pkg delete dependencies.tidewire && npm ci &&
		%q/node_modules/.bin/esbuild %[1]q/src/server/index.ts --bundle --format=esm \
			--outfile=node_modules/tidewire/server.js &&
		echo '{"type": "module", "exports": {"./server": "./server.js"}}' >node_modules/tidewire/package.json`, js)
}

func newBackend(t *testing.T, name, install, run string) *backend {
	database := testenv.Postgres(t)
	b := &backend{t: t, run: run, dir: t.TempDir()}
	if err := os.CopyFS(b.dir, os.DirFS("../../examples/backends/"+name)); err != nil {
		t.Fatal(err)
	}
	b.env = append(os.Environ(), "COMPOSER_ALLOW_SUPERUSER=1")
	if out, err := b.shell(install).CombinedOutput(); err != nil {
		t.Fatalf("%s cannot be installed: %v: %s", name, err, out)
	}

	config, err := pgx.ParseConfig(database)
	if err != nil {
		t.Fatal(err)
	}
	if b.db, err = pgx.ConnectConfig(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.db.Close(context.Background()) })
	schema, err := os.ReadFile("../../examples/backends/cards.sql")
	if err != nil {
		t.Fatal(err)
	}
	b.exec(string(schema) + `;
		CREATE TABLE effects (title text);
		CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO effects VALUES (NEW.title); RETURN NULL; END';
		CREATE TRIGGER note AFTER UPDATE ON cards FOR EACH ROW EXECUTE FUNCTION note()`)

	port := freePort(t)
	b.url = fmt.Sprintf("http://127.0.0.1:%d", port)
	b.env = append(
		b.env, fmt.Sprint("PORT=", port), "APP_SECRET=whsec_"+base64.StdEncoding.EncodeToString([]byte(appSecret)), "PHP_CLI_SERVER_WORKERS=10",
		"PGHOST="+config.Host, fmt.Sprint("PGPORT=", config.Port), "PGUSER="+config.User, "PGDATABASE="+config.Database,
	)
	t.Cleanup(func() {
		b.kill()
		if t.Failed() {
			t.Logf("%s", b.log.Bytes())
		}
	})
	b.start()
	return b
}

func (b *backend) shell(command string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", command)
	cmd.Dir, cmd.Env = b.dir, b.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

// launch starts the backend. All its processes are one group, which ends with the test process,
// however that ends.
func (b *backend) launch() {
	b.process = b.shell("{ " + b.run + "; kill -KILL 0; } & read -r _; kill -KILL 0")
	if _, err := b.process.StdinPipe(); err != nil {
		b.t.Fatal(err)
	}
	b.process.Stdout, b.process.Stderr = &b.log, &b.log
	if err := b.process.Start(); err != nil {
		b.t.Fatal(err)
	}
	ended := make(chan struct{})
	b.ended = ended
	go func() {
		_ = b.process.Wait()
		close(ended)
	}()
}

func (b *backend) hasEnded() bool {
	select {
	case <-b.ended:
		return true
	default:
		return false
	}
}

// start launches the backend and waits until it answers.
func (b *backend) start() {
	b.launch()
	testenv.Eventually(b.t, "the backend answers", func() bool {
		status, _, err := b.rename(b.t.Context(), "", "k", 1, "nobody")
		return err == nil && status == http.StatusUnauthorized || b.hasEnded()
	})
	if b.hasEnded() {
		b.t.Fatal("the backend has ended")
	}
}

func (b *backend) kill() {
	_ = syscall.Kill(-b.process.Process.Pid, syscall.SIGKILL)
	<-b.ended
}

func (b *backend) exec(sql string) {
	b.t.Helper()
	if _, err := b.db.Exec(b.t.Context(), sql); err != nil {
		b.t.Fatal(err)
	}
}

func (b *backend) count(sql string, args ...any) (n int) {
	b.t.Helper()
	if err := b.db.QueryRow(b.t.Context(), "SELECT count(*) FROM "+sql, args...).Scan(&n); err != nil {
		b.t.Fatal(err)
	}
	return n
}

// once checks that a title was written one time.
func (b *backend) once(t *testing.T, title string) {
	t.Helper()
	if n := b.count("effects WHERE title = $1", title); n != 1 {
		t.Errorf("%q was written %d times", title, n)
	}
}

// waiting returns how many connections of the backend wait for a lock.
func (b *backend) waiting() int {
	return b.count("pg_locks WHERE NOT granted")
}

// rename sends a write as a page does.
func (b *backend) rename(ctx context.Context, user, key string, card int, title string) (status int, answer string, err error) {
	body, _ := json.Marshal(map[string]string{"title": title})
	req, err := http.NewRequestWithContext(ctx, http.MethodPatch, fmt.Sprint(b.url, "/cards/", card), bytes.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {"*/*"}, "X-User": {user}}
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}
	return do(req)
}

func do(req *http.Request) (status int, answer string, err error) {
	ctx, cancel := context.WithTimeout(req.Context(), 30*time.Second)
	defer cancel()
	resp, err := http.DefaultClient.Do(req.WithContext(ctx))
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

// done checks that a write is done.
func (b *backend) done(t *testing.T, user, key string, card int, title string) {
	t.Helper()
	status, answer, err := b.rename(t.Context(), user, key, card, title)
	wantDone(t, status, answer, err, card, title)
}

func wantDone(t *testing.T, status int, answer string, err error, card int, title string) {
	t.Helper()
	var got struct {
		ID    int
		Title string
	}
	if err != nil || status != http.StatusOK || json.Unmarshal([]byte(answer), &got) != nil || got.ID != card || got.Title != title {
		t.Errorf("%q of card %d: %d %.500s %v", title, card, status, answer, err)
	}
}

type answered struct {
	status int
	text   string
	err    error
}

// held sends a write n times at once while its card is locked. It returns when the backend waits in
// the database, with a function that frees the card.
func (b *backend) held(ctx context.Context, t *testing.T, n int, key, title string) (answers chan answered, free func()) {
	t.Helper()
	b.exec("BEGIN; SELECT FROM cards WHERE id = 1 FOR UPDATE")
	free = func() { b.exec("COMMIT") }
	t.Cleanup(free)
	answers = make(chan answered, n)
	for i := range n {
		go func() {
			status, text, err := b.rename(ctx, "ann", key, 1, title)
			answers <- answered{status, text, err}
		}()
		// An idle worker of PHP may accept many connections, so the first writes go one at a time.
		testenv.Eventually(t, "the writes wait", func() bool { return b.waiting() >= min(i+1, 3) })
	}
	return answers, free
}

func (b *backend) testAtOnce(t *testing.T) {
	answers, free := b.held(t.Context(), t, 10, "k/1", "at once")
	free()
	for range 10 {
		a := <-answers
		wantDone(t, a.status, a.text, a.err, 1, "at once")
	}
	b.done(t, "ann", "k/1", 1, "at once")
	b.once(t, "at once")
}

func (b *backend) testCut(t *testing.T) {
	ctx, cut := context.WithCancel(t.Context())
	answers, free := b.held(ctx, t, 1, "k/2", "cut")
	cut()
	if a := <-answers; a.err == nil {
		t.Fatal("the connection was not cut")
	}
	go func() {
		status, text, err := b.rename(t.Context(), "ann", "k/2", 1, "cut")
		answers <- answered{status, text, err}
	}()
	testenv.Eventually(t, "the repetition waits too", func() bool { return b.waiting() >= 2 })
	free()
	a := <-answers
	wantDone(t, a.status, a.text, a.err, 1, "cut")
	b.once(t, "cut")
}

func (b *backend) testDatabaseLost(t *testing.T) {
	answers, free := b.held(t.Context(), t, 1, "k/3", "lost")
	b.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")
	if a := <-answers; a.err != nil || a.status < 500 {
		t.Errorf("without its database the backend answered %d %.500s %v", a.status, a.text, a.err)
	}
	free()
	testenv.Eventually(t, "the write is done", func() bool {
		status, _, _ := b.rename(t.Context(), "ann", "k/3", 1, "lost")
		return status == http.StatusOK
	})
	b.once(t, "lost")
}

func (b *backend) testKilled(t *testing.T) {
	answers, free := b.held(t.Context(), t, 1, "k/4", "killed")
	b.kill()
	if a := <-answers; a.err == nil {
		t.Errorf("a dead backend answered %d", a.status)
	}
	free()
	b.start()
	b.done(t, "ann", "k/4", 1, "killed")
	b.once(t, "killed")
}

func (b *backend) testRefused(t *testing.T) {
	for _, c := range []struct {
		what, user, key, title string
		card                   int
	}{
		{"no title", "ann", "k/5", "", 1},
		{"no title, again", "ann", "k/5", "", 1},
		{"a card of another", "ann", "k/5", "mine", 2},
		{"no key", "ann", "", "refused", 1},
	} {
		status, answer, err := b.rename(t.Context(), c.user, c.key, c.card, c.title)
		var problem struct{ Reason, Detail string }
		if err != nil || status != http.StatusUnprocessableEntity || json.Unmarshal([]byte(answer), &problem) != nil || problem.Reason == "" || problem.Detail == "" {
			t.Errorf("%s: %d %.500s %v", c.what, status, answer, err)
		}
	}
	if n := b.count("effects WHERE title IN ('', 'mine', 'refused')") + b.count("writes WHERE key = 'k/5'"); n != 0 {
		t.Errorf("refused writes left %d rows", n)
	}
	b.done(t, "ann", "k/5", 1, "not refused")
}

func (b *backend) testOtherKeys(t *testing.T) {
	b.done(t, "ann", "k/6", 1, "of Ann")
	b.done(t, "ben", "k/6", 2, "of Ben")
	b.done(t, "ann", "k/7", 1, "of Ann, later")
	b.done(t, "ann", "k/6", 1, "of Ann")
	for _, title := range []string{"of Ann", "of Ben", "of Ann, later"} {
		b.once(t, title)
	}
}

func (b *backend) testCalled(t *testing.T) {
	call := func(secret, key, title string) (string, error) {
		caller, err := app.New(app.Options{URL: b.url + "/tidewire", Secret: secret, Timeout: 20 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		defer caller.Close()
		input, _ := json.Marshal(map[string]any{"id": 1, "title": title})
		a, err := app.Mutation{Caller: caller, Path: "/renameCard"}.Do(t.Context(), &mutation.Call{Name: "renameCard", Key: key, Input: input, Actor: mutation.Actor{ID: "ann"}}, 0)
		return string(a.Result), err
	}
	for range 2 {
		answer, err := call(appSecret, "k/8", "Möwe 🐦")
		wantDone(t, http.StatusOK, answer, err, 1, "Möwe 🐦")
	}
	b.once(t, "Möwe 🐦")
	_, err := call(appSecret, "k/9", "")
	if refusal, ok := errors.AsType[*mutation.Refusal](err); !ok || refusal.Reason != "CARD_INVALID" || refusal.Message == "" {
		t.Errorf("a write that is refused: %v", err)
	}
	if _, err := call(strings.ToUpper(appSecret), "k/10", "forged"); wire.AsError(err).Code != wire.CodeAppUnavailable {
		t.Errorf("a wrong signature: %v", err)
	}

	// What was recorded does not count later.
	for age, want := range map[time.Duration]int{0: http.StatusOK, time.Hour: http.StatusUnauthorized, -time.Hour: http.StatusUnauthorized} {
		if status, answer, err := b.signed(t, appSecret, age); err != nil || status != want {
			t.Errorf("signed %v ago: %d %.500s %v", age, status, answer, err)
		}
	}
}

// signed sends a write with a signature of some time ago.
func (b *backend) signed(t *testing.T, secret string, age time.Duration) (status int, answer string, err error) {
	const body = `{"key":"k/11","name":"renameCard","input":{"id":1,"title":"signed"},"actor":{"id":"ann"}}`
	at := fmt.Sprint(time.Now().Add(-age).Unix())
	mac := hmac.New(sha256.New, []byte(secret))
	_, _ = io.WriteString(mac, "msg."+at+"."+body)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, b.url+"/tidewire/renameCard", strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	req.Header = http.Header{
		"Content-Type": {"application/json"}, "Webhook-Id": {"msg"}, "Webhook-Timestamp": {at},
		"Webhook-Signature": {"v1,b3RoZXI= v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))}, // while a secret is replaced there are two
	}
	return do(req)
}

// Anybody can sign with an empty secret. A backend that does not start without one is right too.
func (b *backend) testWithoutSecret(t *testing.T) {
	b.kill()
	b.env = append(b.env, "APP_SECRET=")
	b.launch()
	testenv.Eventually(t, "the backend answers or ends", func() bool {
		status, _, err := b.signed(t, "", 0)
		if err == nil && status != http.StatusUnauthorized {
			t.Errorf("signed with an empty secret: %d", status)
		}
		return err == nil || b.hasEnded()
	})
}
