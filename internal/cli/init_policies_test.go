package cli

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const policiesToInit = `
	CREATE TABLE canvas (id int PRIMARY KEY, user_id uuid, status text, tokens int NOT NULL, pin int, updated_at timestamptz);
	CREATE POLICY see ON canvas FOR SELECT TO authenticated USING (auth.uid() = user_id);
	CREATE POLICY add ON canvas FOR INSERT TO authenticated WITH CHECK (auth.uid() = user_id);
	CREATE POLICY send ON canvas FOR UPDATE USING (status = 'draft') WITH CHECK (auth.uid() = user_id);
	CREATE POLICY remove ON canvas FOR DELETE USING (id % 2 = 0);
	REVOKE UPDATE ON canvas FROM anon, authenticated; GRANT UPDATE (status) ON canvas TO authenticated;
	INSERT INTO canvas VALUES (1, '00000000-0000-4000-8000-000000000001', 'draft', 5);

	CREATE TABLE users (id uuid PRIMARY KEY, username text NOT NULL, is_admin boolean);
	CREATE POLICY own ON users USING (id = auth.uid());
	CREATE TABLE invitations (id int PRIMARY KEY, team_id int REFERENCES teams, user_id uuid REFERENCES users, role text);
	CREATE POLICY a ON invitations TO authenticated USING (true); CREATE POLICY b ON invitations TO anon USING (true);

	CREATE TABLE employees (id int PRIMARY KEY, name text, since timestamptz, salary int);
	CREATE POLICY p ON employees USING (since < now());
	REVOKE ALL ON employees FROM anon, authenticated; GRANT SELECT (id, name, since) ON employees TO authenticated;

	CREATE TABLE posts (id int PRIMARY KEY, org text, open boolean);
	CREATE POLICY odd ON posts FOR SELECT USING (id % 2 = 1); CREATE POLICY open ON posts FOR SELECT USING (open);
	INSERT INTO posts VALUES (1, 'a', false), (2, 'a', true), (4, 'a', false);
	CREATE TABLE comments (id int PRIMARY KEY); CREATE POLICY p ON comments USING (NOT EXISTS (SELECT FROM posts));
	CREATE TABLE bills (id int PRIMARY KEY, org text, team_id int REFERENCES teams);
	CREATE POLICY p ON bills USING (org = current_setting('request.headers', true)::json ->> 'x-org');
	INSERT INTO bills VALUES (1, 'a'), (2, 'b');

	CREATE FUNCTION broken() RETURNS boolean LANGUAGE plpgsql AS 'BEGIN RETURN EXISTS (SELECT FROM profiles WHERE lower(team) = ''a''); END';
	CREATE TABLE faults (id int PRIMARY KEY); CREATE POLICY p ON faults USING (broken());
	DO $$ DECLARE t text; BEGIN FOREACH t IN ARRAY '{canvas,users,invitations,employees,posts,comments,bills,faults}'::text[] LOOP
		EXECUTE format('ALTER TABLE %I ENABLE ROW LEVEL SECURITY', t); END LOOP; END $$`

func TestInitFollowsPoliciesAndGrants(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	url := testenv.NewServer(t).URL // roles belong to the whole server
	orPanic(psql(url, fileText("testdata/rls.sql")+policiesToInit))
	flags := []string{"--database", url, "--tables", "canvas,users,invitations,employees,posts,comments,bills,faults,locked"}
	header := []string{"--setting", "request.headers:x-org=org"}
	bearer := token(t, userUUID(1), map[string]any{"org": "b"})
	wantMutations := func(text string) {
		t.Helper()
		wantInText(t, text, "{name: createCanvas,", "tokens: $tokens", "update: {status: $status}}", "{name: deleteCanvas,", "hide: [pin]",
			"{name: createUser,", "username: $username", "protects these writable columns: is_admin", "{name: createInvitation,")
		for _, unwanted := range []string{"createEmployee", "updateEmployee", "salary]", "deletePost"} {
			if strings.Contains(text, unwanted) {
				t.Errorf("the configuration has %s", unwanted)
			}
		}
	}
	serve := func(t *testing.T, config, posts string) {
		t.Helper()
		s := serveProject(t, config, `&guard "false"`, "&guard authenticated")
		mustRun(t, "check", "-c", config)
		for query, want := range map[string]string{"posts": posts, "bills": "2", "faults": ""} {
			if got := visibleIDs(t, s, bearer, query); got != want {
				t.Errorf("%s = %q, want %q", query, got, want)
			}
		}
		orPanic(psql(url, "UPDATE canvas SET status = 'draft'"))
		for _, want := range []bool{true, false} { // only a draft may be changed
			if code, body := callAPI(t, "POST", s.url+"/v1/mutations/updateCanvas", bearer, rand.Text(), `{"input":{"id":1,"status":"sent"}}`); (code == 200) != want {
				t.Errorf("updateCanvas = %d %s, want allowed %t", code, body, want)
			}
		}
	}

	config, out := initProject(t, append(flags, header...)...)
	wantInText(t, out, `evaluated comments: policy "p": it depends on public.posts: policy "odd": arithmetic (%) is not supported`,
		`closed   faults: policy "p" fails for the role authenticated`,
		"Tables: 5 translated, 2 evaluated by the database, 1 closed, 1 without row-level security, 0 skipped.")
	wantInText(t, fileText(config), "from: canvas\n    row_security: true\n", `{settings: {request.headers: {"x-org": org}, request.jwt.claims: $claims}}`)
	wantMutations(fileText(config))
	t.Run("short", func(t *testing.T) { serve(t, config, "2,1") })

	config, out = initProject(t, append(flags, append(header, "--copy-policies")...)...)
	wantInText(t, out, "Tables: 4 imported, 1 imported in part, 3 closed,")
	wantInText(t, fileText(config), "visible: $actor.id = user_id\n", "update_check: $actor.id = user_id\n", `# Not imported into delete: policy "remove"`,
		"visible: \"TRUE\"\n    insert: \"TRUE\"", "columns: [id, name, since]")
	wantMutations(fileText(config))
	t.Run("copied", func(t *testing.T) { serve(t, config, "2") })

	config, out = initProject(t, append(flags, "--copy-policies")...)
	if advice := mustRun(t, "doctor", "--verbose", "-c", config); strings.Contains(advice, `hint  query "bills`) {
		t.Errorf("doctor advises an index for a closed entity:\n%s", advice)
	}
	wantInText(t, out, "--setting request.headers:x-org=org")
}
