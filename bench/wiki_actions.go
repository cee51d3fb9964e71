package main

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// wikiAction is one thing that a user of the wiki does.
type wikiAction struct {
	name    string
	percent int // of the mix
	do      func(d *wikiDriver, ctx context.Context, user int) error
}

var wikiActions = []wikiAction{
	{"open", 50, (*wikiDriver).visit},
	{"comment", 25, (*wikiDriver).comment},
	{"page", 10, (*wikiDriver).addPage},
	{"rename", 10, (*wikiDriver).rename},
	{"share", 4, (*wikiDriver).share},
	{"team share", 1, (*wikiDriver).shareWithTeam},
	{"status", 0, (*wikiDriver).changeStatus},
	{"other page", 0, (*wikiDriver).addOtherPage},
	// This one shows the share of idle time in the figures of the others.
	{"idle", 0, func(*wikiDriver, context.Context, int) error { return nil }},
}

// The channel of a post about a page's title is the page's number. These two return the others.
func commentsChannel(page int) int      { return -1 - 2*page }
func notificationsChannel(user int) int { return -2 - 2*user }

// wikiDriver acts for the users who have a screen. Like [chatDriver], it never reads during a
// measurement.
type wikiDriver struct {
	db      store
	screens *screens
	random  *rand.Rand
	deck    deck

	tree       pageTree
	teams      map[string][]int
	online     []int       // the users who have a screen
	open       []int       // the page on each user's screen
	documents  []*document // by user; nil if the screens have none
	firstPages int         // how many each organization began with
	otherPages int         // how many the other organization has
	posts      int
}

func newWikiDriver(db store, data *wikiData, s *screens, clients int) *wikiDriver {
	d := &wikiDriver{
		db: db, screens: s, random: rand.New(rand.NewPCG(1, 2)),
		tree: data.tree, teams: data.teams, firstPages: len(data.tree), otherPages: len(data.tree),
	}
	for _, a := range wikiActions {
		d.deck.add(a.name, a.percent)
	}
	for user := range clients {
		d.online = append(d.online, user)
		d.open = append(d.open, d.pickPage(func(page int) bool { return d.tree.sees(user, page) }))
	}
	return d
}

// pickPage returns a random page that suits, or any page if none does.
func (d *wikiDriver) pickPage(suits func(page int) bool) int {
	page := d.random.IntN(len(d.tree))
	for tries := 0; tries < 1000 && !suits(page); tries++ {
		page = d.random.IntN(len(d.tree))
	}
	return page
}

// openScreens opens all screens, and then their documents if they have any.
func (d *wikiDriver) openScreens(ctx context.Context) error {
	err := d.screens.open(ctx, len(d.online), wikiQueries, func(user int, query string) int {
		if slices.Contains(pageQueries, query) {
			return d.open[user]
		}
		return noInput
	})
	if err != nil {
		return err
	}
	return d.screens.openEach(ctx, len(d.documents), func(user int) error {
		d.documents[user] = d.screens.openDocument(ctx, user, d.open[user])
		return nil
	})
}

// act lets a random user do something. The name is one of wikiActions, or "mix".
func (d *wikiDriver) act(ctx context.Context, name string) error {
	if name == "mix" {
		name = d.deck.draw(d.random)
	}
	i := slices.IndexFunc(wikiActions, func(a wikiAction) bool { return a.name == name })
	if i < 0 {
		return fmt.Errorf("no action is named %q", name)
	}
	user, err := d.screens.findUser(ctx, d.random, name, func(user int) bool { return name != "open" || !d.screens.all[user].isOpening() })
	if err != nil {
		return err
	}
	return wikiActions[i].do(d, ctx, user)
}

// visit opens another page, which replaces four queries and the document.
func (d *wikiDriver) visit(ctx context.Context, user int) error {
	page := d.pickPage(func(page int) bool { return d.tree.sees(user, page) && page != d.open[user] })
	d.open[user] = page
	if d.documents != nil {
		d.documents[user].close()
		d.documents[user] = d.screens.openDocument(ctx, user, page)
	}
	return d.screens.all[user].replace(page, pageQueries...)
}

// newPost returns the mark of a new text, and tells the views that will show it to expect it.
func (d *wikiDriver) newPost(channel int, shows func(user int, v view) bool) string {
	d.posts++
	p := post{channel: channel, id: d.posts}
	d.screens.expect(p, d.online, shows)
	return p.mark()
}

// newTitle returns a title for a page, which all lists of pages on the screens then expect.
func (d *wikiDriver) newTitle(page int) string {
	mark := d.newPost(page, func(user int, v view) bool { return d.tree.sees(user, page) && d.lists(user, v, page) })
	return mark + "on " + topic(d.random.IntN(wikiTopics))
}

// lists reports whether a view has a page among its rows, given that the user sees the page.
func (d *wikiDriver) lists(user int, v view, page int) bool {
	switch v.query {
	case "page":
		return v.input == page
	case "children":
		return v.input == d.tree[page].parent
	case "breadcrumbs":
		return d.tree.isWithin(v.input, page)
	case "roots":
		return d.tree[page].parent == noParent
	case "newest":
		return d.tree.isNewest(user, page)
	default:
		return false
	}
}

// abandonDisplaced stops waiting for titles that have left the newest pages. A server that is
// behind may never send them.
func (d *wikiDriver) abandonDisplaced() {
	for user, c := range d.screens.all {
		c.abandon(func(late delivery) bool { return late.view.query == "newest" && !d.tree.isNewest(user, late.channel) })
	}
}

const insertPage = `INSERT INTO pages (id, org_id, parent, title, seq) VALUES ($1, $2, $3, $4, $5)`

// addPage adds a page below the open one.
func (d *wikiDriver) addPage(ctx context.Context, user int) error {
	page := d.tree.add(d.open[user])
	d.abandonDisplaced()
	return d.db.commit(ctx, sqlOf(insertPage, strconv.Itoa(page), wikiOrg, strconv.Itoa(d.open[user]), d.newTitle(page), page))
}

// addOtherPage adds a page in the organization that has no user online.
func (d *wikiDriver) addOtherPage(ctx context.Context, _ int) error {
	page := d.otherPages
	d.otherPages++
	parent := d.pickPage(func(page int) bool { return page < d.firstPages && !d.tree[page].trashed })
	return d.db.commit(ctx, sqlOf(insertPage, fmt.Sprint("x", page), "other", fmt.Sprint("x", parent), "Notes", page))
}

func (d *wikiDriver) rename(ctx context.Context, user int) error {
	page := d.open[user]
	return d.db.commit(ctx, sqlOf(`UPDATE pages SET title = $1 WHERE id = $2`, d.newTitle(page), strconv.Itoa(page)))
}

func (d *wikiDriver) comment(ctx context.Context, user int) error {
	page := d.open[user]
	mark := d.newPost(commentsChannel(page), func(_ int, v view) bool { return v.query == "comments" && v.input == page })
	body := (mark + strings.Repeat(" and so on", messageBytes/10))[:messageBytes]
	return d.db.commit(ctx, sqlOf(`INSERT INTO comments (page, user_id, body) VALUES ($1, $2, $3)`, strconv.Itoa(page), strconv.Itoa(user), body))
}

// changeStatus changes a task of a page that the user sees.
func (d *wikiDriver) changeStatus(ctx context.Context, user int) error {
	page := d.pickPage(func(page int) bool { return page < d.firstPages && d.tree.sees(user, page) })
	return d.db.commit(ctx, sqlOf(`UPDATE tasks SET status = CASE status WHEN 'done' THEN 'open' ELSE 'done' END
		WHERE id = (SELECT min(id) FROM tasks WHERE page = $1)`, strconv.Itoa(page)))
}

func (d *wikiDriver) share(ctx context.Context, user int) error {
	return d.shareWith(ctx, user, []int{user}, "shares", strconv.Itoa(user))
}

// shareWithTeam shares with the last of the user's teams by name, which is never "all".
func (d *wikiDriver) shareWithTeam(ctx context.Context, user int) error {
	teams := slices.DeleteFunc(slices.Sorted(maps.Keys(d.teams)), func(team string) bool { return !slices.Contains(d.teams[team], user) })
	team := teams[len(teams)-1]
	return d.shareWith(ctx, user, d.teams[team], "team_shares", team)
}

// shareWith lets people read a page that has children, and notifies the user among them. It prefers
// a page that the user does not see yet. The holder is the person or team in the table of shares.
func (d *wikiDriver) shareWith(ctx context.Context, user int, people []int, table, holder string) error {
	hasChildren := func(page int) bool { return len(d.tree[page].children) > 0 }
	page := d.pickPage(func(page int) bool { return hasChildren(page) && !d.tree.sees(user, page) })
	if d.tree.sees(user, page) || !hasChildren(page) {
		page = d.pickPage(hasChildren)
	}
	for _, person := range people {
		d.tree.grant(person, page, mayRead)
	}
	d.abandonDisplaced()
	mark := d.newPost(notificationsChannel(user), func(other int, v view) bool { return other == user && v.query == "notifications" })
	return d.db.commit(ctx,
		sqlOf(`INSERT INTO `+table+` VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`, wikiOrg, strconv.Itoa(page), holder),
		sqlOf(`INSERT INTO notifications (user_id, page, body) VALUES ($1, $2, $3)`, strconv.Itoa(user), strconv.Itoa(page), mark+"A page was shared"),
	)
}
