package main

import (
	"cmp"
	"context"
	_ "embed"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

var (
	pageCount = flag.Int("pages", 2000, "pages of each organization of the wiki; if not given, wikirestart has 20,000")
	ruleForms = flag.String("rules", "flat,recipe,policies", "forms of the wiki's access rules")
	partNames = flag.String("parts", "idle,page,open,mix,search,dashboard",
		"measurements of the wiki, in order; also comment, rename and share")
)

var (
	//go:embed config/wiki.sql
	wikiSchema string
	//go:embed config/wiki_policies.sql
	wikiPolicies string
)

var wikiApplication = application{input: wikiInput, zeroTables: zeroWikiTables, zeroRows: tableRows.wikiRows}

// wikiParts has the measurements that -parts can name.
var wikiParts = map[string]func(*wikiTrial, context.Context) error{
	"idle":      singly("idle"),
	"page":      singly("page"),
	"comment":   singly("comment"),
	"rename":    singly("rename"),
	"share":     singly("share"),
	"open":      (*wikiTrial).measureVisits,
	"mix":       (*wikiTrial).measureMix,
	"search":    (*wikiTrial).measureSearches,
	"dashboard": (*wikiTrial).measureDashboards,
}

// wikiRun says what to measure under one form of the rules.
type wikiRun struct {
	form  string // flat, recipe or policies
	parts []string
	// The mix has rate actions a second, and lasts for length.
	rate   float64
	length time.Duration
	// besideZero leaves out the documents for all servers, and warms them up with the mix.
	besideZero bool
}

// wikiTrial is a trial whose clients have the screen of the wiki.
type wikiTrial struct {
	*screenTrial
	wikiRun
	driver *wikiDriver
}

// wiki measures each of -parts under each of -rules.
func wiki(ctx context.Context, _ []target) error {
	r := wikiRun{parts: strings.Split(*partNames, ","), rate: *writeRate, length: lengthOr(10 * time.Second)}
	return r.eachForm(ctx, *ruleForms)
}

// wikiBesideZero measures what Zero can express. The mix is slow, because Zero takes seconds for a
// new page.
func wikiBesideZero(ctx context.Context, _ []target) error {
	parts := slices.DeleteFunc(strings.Split(*partNames, ","), func(part string) bool { return part == "search" || part == "dashboard" })
	forms := "recipe"
	if isFlagSet("rules") {
		forms = *ruleForms
	}
	r := wikiRun{parts: parts, rate: rateOr(1), length: lengthOr(30 * time.Second), besideZero: true}
	return r.eachForm(ctx, forms)
}

func (r wikiRun) eachForm(ctx context.Context, forms string) error {
	for form := range strings.SplitSeq(forms, ",") {
		r.form = form
		if err := r.run(ctx); err != nil {
			return fmt.Errorf("%s: %w", form, err)
		}
	}
	return nil
}

func (r wikiRun) validate() error {
	if !slices.Contains([]string{"flat", "recipe", "policies"}, r.form) {
		return fmt.Errorf("-rules: %q is not flat, recipe or policies", r.form)
	}
	if *pageCount < leastPages {
		return fmt.Errorf("-pages: the wiki needs at least %d", leastPages)
	}
	for _, part := range r.parts {
		if wikiParts[part] == nil {
			return fmt.Errorf("-parts: the wiki has no part %q", part)
		}
	}
	return nil
}

func wikiSchemaFor(pages, clients int) string {
	return strings.NewReplacer("{pages}", strconv.Itoa(pages), "{people}", strconv.Itoa(max(clients, leastPeople))).Replace(wikiSchema)
}

// run measures each server in turn.
func (r wikiRun) run(ctx context.Context) error {
	if err := r.validate(); err != nil {
		return err
	}
	clients := cmp.Or(*clientCount, leastPeople)
	schema := wikiSchemaFor(*pageCount, clients)
	if r.form == "policies" {
		schema += wikiPolicies
	}
	db, err := startPostgresStoreWith(ctx, schema)
	if err != nil {
		return err
	}
	defer db.stop()
	title := "The wiki"
	s := setup{config: configOf("wiki", "wiki_"+r.form)}
	if r.besideZero {
		title += " without documents"
		s.prepare = zeroWikiIndexes
		s.zeroQuery = r.zeroWikiQuery
		s.zeroSettings = zeroWikiSettings
	}
	printHeading(fmt.Sprintf("%s: %d clients, %d pages, -rules %s", title, clients, *pageCount, r.form), screenColumns)
	defer fmt.Println()
	return eachTrial(ctx, db, s, func(t *trial) error { return r.try(ctx, t, clients) })
}

// try opens the screens on one server, measures the parts, and compares all screens with the
// database.
func (r wikiRun) try(ctx context.Context, t *trial, clients int) error {
	data, err := readWiki(ctx, t.db, r.form == "flat")
	if err != nil {
		return err
	}
	s := &screens{server: t.server, app: wikiApplication}
	defer s.close()
	ctx, closeDocuments := context.WithCancel(ctx)
	defer closeDocuments()
	d := newWikiDriver(t.db, data, s, clients)
	w := &wikiTrial{&screenTrial{t, s, d.act}, r, d}
	if !r.besideZero {
		d.documents = make([]*document, clients)
		if err := w.writeDocuments(ctx); err != nil {
			return err
		}
	}
	if err := w.measureOpening(ctx, func() error { return d.openScreens(ctx) }); err != nil {
		return err
	}
	if r.besideZero {
		// Zero compiles its hot code meanwhile.
		if _, _, err := w.act(ctx, "mix", 4, 5*time.Second); err != nil {
			return err
		}
	}
	for _, part := range r.parts {
		if err := wikiParts[part](w, ctx); err != nil {
			return err
		}
	}
	if n := s.reopened.Load(); n > 0 {
		fmt.Printf("| %s | documents that the server ended | %d |\n", t.name, n)
	}
	return w.verify(ctx)
}

// writeDocuments gives each page a Yjs update that inserts 1,000 characters. It lets the server
// finish its first start before that. A node that finds documents then stores a record for each,
// which takes minutes and would count as the cost of the actions.
func (w *wikiTrial) writeDocuments(ctx context.Context) error {
	time.Sleep(2 * time.Second)
	if err := w.awaitIdleServer(ctx); err != nil {
		return err
	}
	err := w.db.commit(ctx, sqlOf(`INSERT INTO page_updates (page, data)
		SELECT id, '\x0101010004010174e807'::bytea || convert_to(rpad('Page ' || id, 1000, ' and so on'), 'UTF8') || '\x00'::bytea
		FROM pages WHERE org_id = $1`, wikiOrg))
	if err != nil {
		return err
	}
	return w.awaitIdleServer(ctx)
}

// singly returns a part that measures an action, and waits for an idle server after each.
func singly(action string) func(*wikiTrial, context.Context) error {
	return func(w *wikiTrial, ctx context.Context) error {
		return w.measureSingly(ctx, action, action, w.awaitIdleServer)
	}
}

// measureVisits opens each page as soon as the last one has arrived.
func (w *wikiTrial) measureVisits(ctx context.Context) error {
	return w.measureSingly(ctx, "open", "open", w.screens.awaitAll)
}

func (w *wikiTrial) measureMix(ctx context.Context) error {
	return w.measureUntilIdle(ctx, fmt.Sprintf("mix %g", w.rate), func() (int, error) {
		return pacedAt(w.rate, w.length, func() error { return w.perform(ctx, "mix") })
	})
}

// measureSearches measures renamed pages while each topic has one open search.
func (w *wikiTrial) measureSearches(ctx context.Context) error {
	return w.measureUnder(ctx, "search", min(wikiTopics, len(w.screens.all)), "rename")
}

// measureDashboards measures writes while all users have the dashboard open.
func (w *wikiTrial) measureDashboards(ctx context.Context) error {
	return w.measureUnder(ctx, "dashboard", len(w.screens.all), "page", "status", "other page")
}

// measureUnder measures opening a further query for some users, and then actions. It compares the
// screens with the database before it closes that query.
func (w *wikiTrial) measureUnder(ctx context.Context, query string, users int, actions ...string) error {
	err := w.measureUntilIdle(ctx, "open "+query, func() (int, error) {
		return users, w.screens.openEach(ctx, users, func(user int) error { return w.screens.all[user].push(query, user) })
	})
	if err != nil {
		return err
	}
	for _, action := range actions {
		if err := w.measureSingly(ctx, action+", "+query, action, w.awaitIdleServer); err != nil {
			return err
		}
	}
	if err := w.verify(ctx); err != nil {
		return err
	}
	for _, c := range w.screens.all[:users] {
		if err := c.pop(); err != nil {
			return err
		}
	}
	return nil
}

// verify fails unless all views and documents have what the database has.
func (w *wikiTrial) verify(ctx context.Context) error {
	data, err := readWiki(ctx, w.db, w.form == "flat")
	if err != nil {
		return err
	}
	for _, d := range w.driver.documents {
		if err := d.verify(ctx, w.db, data.tree[d.page].permissions[d.user]); err != nil {
			return fmt.Errorf("user %d: %w", d.user, err)
		}
	}
	return w.screens.verify(ctx, func(user int, v view) ([]record, error) { return data.rows(ctx, w.db, user, v) })
}
