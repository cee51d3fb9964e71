package main

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// policyUsers is the number of users in policySchema.
const policyUsers = 2000

// policySchema has 40,000 documents in 200 teams. User u is a member of team u % 200.
const policySchema = `
CREATE ROLE app_user;
CREATE TABLE member (team_id integer NOT NULL, user_id integer NOT NULL, PRIMARY KEY (team_id, user_id));
CREATE TABLE document (id integer PRIMARY KEY, team_id integer NOT NULL, title text NOT NULL);
INSERT INTO member SELECT u % 200, u FROM generate_series(0, 1999) u;
INSERT INTO document SELECT i, i % 200, 'Document ' || i FROM generate_series(0, 39999) i;
CREATE INDEX ON member (user_id);
CREATE INDEX ON document (team_id, id);
GRANT SELECT ON member, document TO app_user;
ALTER TABLE document ENABLE ROW LEVEL SECURITY;

CREATE FUNCTION in_team(team integer) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
	SELECT EXISTS (SELECT 1 FROM member WHERE team_id = team AND user_id = current_setting('app.user_id')::integer) $$;
CREATE FUNCTION in_team_by_loop(team integer) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
	DECLARE own integer;
	BEGIN
		FOR own IN SELECT team_id FROM member WHERE user_id = current_setting('app.user_id')::integer LOOP
			IF own = team THEN RETURN true; END IF;
		END LOOP;
		RETURN false;
	END $$`

// policyForms are ways to write the same membership rule.
var policyForms = []struct{ name, using string }{
	{"subquery", "team_id IN (SELECT team_id FROM member WHERE user_id = current_setting('app.user_id')::integer)"},
	{"SQL function", "in_team(team_id)"},
	{"loop", "in_team_by_loop(team_id)"},
}

// evaluatedPolicy measures what a stranger's new membership costs when PostgreSQL evaluates the
// policy of the subscribers.
func evaluatedPolicy(ctx context.Context, _ []target) error {
	clients := cmp.Or(*clientCount, 1000)
	if clients >= policyUsers {
		return fmt.Errorf("-clients is %d, but one of the %d users has to be a stranger", clients, policyUsers)
	}
	db, err := startPostgresStoreWith(ctx, policySchema)
	if err != nil {
		return err
	}
	defer db.stop()
	printHeading(fmt.Sprintf("An evaluated policy with %d subscribers", clients), "server | policy | change | "+sampleColumns)
	defer fmt.Println()
	for _, form := range policyForms {
		s := setup{config: configOf("policy"), prepare: []statement{sqlOf("CREATE POLICY members ON document USING (" + form.using + ")")}}
		if err := eachTrial(ctx, db, s, func(t *trial) error { return t.changeMemberships(ctx, form.name, clients) }); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) changeMemberships(ctx context.Context, form string, clients int) error {
	a, err := t.server.view(ctx, clients, byProject("documents"))
	defer a.close()
	if err != nil {
		return err
	}
	if err := t.awaitIdleDatabase(ctx); err != nil {
		return err
	}
	const stranger = policyUsers - 1
	for _, change := range []struct {
		name string
		make func(round int) error
	}{
		{"none", func(int) error { return nil }},
		{"a stranger joins", func(team int) error {
			return t.db.commit(ctx, sqlOf(`INSERT INTO member VALUES ($1, $2)`, team, stranger))
		}},
	} {
		c, err := t.measure(ctx, form+" "+change.name, func() (int, error) {
			for round := range *rounds {
				if err := change.make(round); err != nil {
					return 0, err
				}
				if err := t.awaitIdleDatabase(ctx); err != nil {
					return 0, err
				}
			}
			return *rounds, nil
		})
		if err != nil {
			return err
		}
		fmt.Printf("| %s | %s | %s | %s |\n", t.name, form, change.name, c)
	}

	// A server that ignored all memberships would be cheapest, so a subscriber loses one.
	if err := t.db.commit(ctx, sqlOf(`DELETE FROM member WHERE user_id = 0`)); err != nil {
		return err
	}
	return a.verify(ctx, func(s subscription) ([]record, error) {
		return t.db.query(ctx, fmt.Sprintf(`SELECT document.* FROM document JOIN member USING (team_id)
			WHERE team_id = %d AND user_id = %d ORDER BY id DESC LIMIT 50`, s.project, s.user))
	})
}

// awaitIdleDatabase waits for a second in which the database does almost nothing. A reread that
// finds no difference sends no frame, so the clients cannot tell when it is over.
func (t *trial) awaitIdleDatabase(ctx context.Context) error {
	const idleMs = 10
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); {
		before, err := t.db.work(ctx)
		if err != nil {
			return err
		}
		time.Sleep(time.Second)
		after, err := t.db.work(ctx)
		if err != nil || after.cpuMs-before.cpuMs < idleMs {
			return err
		}
	}
	return fmt.Errorf("the database is still busy after %v", patience)
}
