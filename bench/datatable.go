package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

const (
	dealTenants  = 200
	tenantUsers  = 10 // who are online in one tenant
	dealPageRows = 50 + 1
)

// dealSchema creates the data table, with the indexes that the guide to filters asks for. Each
// tenant's deals have consecutive keys, as after an import. One deal in ten has no date. The users
// who are online belong to the last tenants.
const dealSchema = `
SET maintenance_work_mem = '256MB';
CREATE TABLE member (org_id integer NOT NULL, person_id integer NOT NULL, PRIMARY KEY (person_id, org_id));
CREATE TABLE deal (id integer NOT NULL, org_id integer NOT NULL, stage integer NOT NULL, owner_id integer NOT NULL,
	amount integer NOT NULL, due date, title text NOT NULL);
INSERT INTO member SELECT 199 - p / 10, p FROM generate_series(0, 1999) p;
INSERT INTO deal SELECT id, id::bigint * 200 / {rows}, id % 6, id % 23, id % 9973 * 7919 % 10000,
	CASE WHEN id % 10 > 0 THEN date '2027-01-01' + id % 367 END, 'Deal ' || id % 1009
	FROM generate_series(0, {rows} - 1) id;
ALTER TABLE deal ADD PRIMARY KEY (id);
CREATE INDEX ON deal (org_id, id);
CREATE INDEX ON deal (org_id, stage, id);
CREATE INDEX ON deal (org_id, amount, id);
CREATE INDEX ON deal (org_id, due, id)`

// dealChoice is what a user has chosen in the data table, as inputs and as SQL.
type dealChoice struct {
	org          int
	filter       record
	sort         []string
	where, order string
}

// dealChoiceOf gives the users of a tenant different filters and sorts.
func dealChoiceOf(user int) dealChoice {
	c := dealChoice{org: dealTenants - 1 - user/tenantUsers}
	switch n := user % tenantUsers; n % 5 {
	case 0:
		c.filter, c.where = record{"stage": record{"not": n}}, fmt.Sprint("stage <> ", n)
	case 1:
		c.filter, c.where = record{"owner_id": record{"gte": n}}, fmt.Sprint("owner_id >= ", n)
	case 2:
		c.filter, c.where = record{"amount": record{"gte": 500 * n}}, fmt.Sprint("amount >= ", 500*n)
	default:
		day := fmt.Sprintf("2027-%02d-01", 3+n)
		c.filter, c.where = record{"due": record{"lt": day}}, "due < '"+day+"'"
	}
	c.order = "id DESC"
	if name := []string{"", "-stage", "amount", "-due", "due", "-amount", "stage"}[user%7]; name != "" {
		c.sort = []string{name}
		c.order = name + ", id"
		if column, descends := strings.CutPrefix(name, "-"); descends {
			c.order = column + " DESC, id"
		}
	}
	return c
}

// dealInput returns the input of a view, whose number is its user.
func dealInput(v view) string {
	c := dealChoiceOf(v.input)
	input := record{"org": c.org, "filter": c.filter}
	if v.query == "deals" {
		input["sort"] = c.sort
	}
	text, _ := json.Marshal(input) // It has only numbers and strings.
	return string(text)
}

func dealStatement(v view) string {
	c := dealChoiceOf(v.input)
	from := fmt.Sprintf("FROM deal d WHERE org_id = %d AND %s", c.org, c.where)
	if v.query == "total" {
		return "SELECT count(*) AS deals, sum(amount) AS amount " + from
	}
	return fmt.Sprintf("SELECT id, org_id, stage, owner_id, amount, due::text, title FROM (SELECT * %s ORDER BY %s LIMIT %d) page",
		from, c.order, dealPageRows)
}

// dataTable measures users who open a page of a large table and its total at the same moment, and
// then updates in their own tenants and in another.
func dataTable(ctx context.Context, _ []target) error {
	clients, rows := cmp.Or(*clientCount, 100), cmp.Or(*rowCount, 1_000_000)
	if clients > tenantUsers*(dealTenants-1) || rows < dealTenants {
		return fmt.Errorf("the table needs a tenant that is offline, and at least %d rows", dealTenants)
	}
	db, err := startPostgresStoreWith(ctx, strings.ReplaceAll(dealSchema, "{rows}", strconv.Itoa(rows)))
	if err != nil {
		return err
	}
	defer db.stop()
	printHeading(fmt.Sprintf("A data table: %d clients, %d rows in %d tenants", clients, rows, dealTenants), screenColumns)
	defer fmt.Println()
	s := setup{config: configOf("datatable"), distant: true, advised: true}
	return eachTrial(ctx, db, s, func(t *trial) error { return t.openDataTable(ctx, clients, rows) })
}

func (t *trial) openDataTable(ctx context.Context, clients, rows int) error {
	s := &screens{server: t.server, app: application{input: dealInput}, atOnce: clients}
	defer s.close()
	updates := 0
	c := &screenTrial{t, s, func(ctx context.Context, action string) error {
		updates++
		id := updates % (rows / dealTenants) // of the first tenant
		switch action {
		case "idle":
			return nil
		case "update, own tenant":
			id = rows - 1 - id
		}
		return t.db.commit(ctx, sqlOf(`UPDATE deal SET amount = amount + 1, due = due + 1 WHERE id = $1`, id))
	}}
	err := c.measureUntilIdle(ctx, "screen", func() (int, error) {
		return clients, s.open(ctx, clients, []string{"deals", "total"}, func(user int, _ string) int { return user })
	})
	if err != nil {
		return err
	}
	fmt.Printf("| %s | wait for page and total |%s %s |\n", t.name, strings.Repeat(" – |", 10), quantileCell(&s.waits))
	for _, action := range []string{"idle", "update, other tenant", "update, own tenant"} {
		if err := c.measureSingly(ctx, action, action, c.awaitIdleServer); err != nil {
			return err
		}
	}
	return s.verify(ctx, func(_ int, v view) ([]record, error) { return t.db.query(ctx, dealStatement(v)) })
}
