package main

import (
	"context"
	"fmt"
	"slices"
)

// listOpeners is the number of guests, and of members, who are measured.
const listOpeners = 20

// guestList measures how long guests and members of the wiki wait for all pages that they can see.
// User 0 only warms the server up. The guests follow, and then the members.
func guestList(ctx context.Context, _ []target) error {
	pages := 20_000
	if isFlagSet("pages") {
		pages = max(*pageCount, leastPages)
	}
	// The team "all" would give a member more pages than a list may have.
	schema := wikiSchemaFor(pages, leastPeople) + fmt.Sprintf(`;
		UPDATE members SET role = 'viewer' WHERE user_id = '0';
		DELETE FROM teammates WHERE org_id = 'acme' AND (team = 'all' OR ltrim(user_id, 'x')::int <= %d)`, listOpeners)
	db, err := startPostgresStoreWith(ctx, schema)
	if err != nil {
		return err
	}
	defer db.stop()
	printHeading(fmt.Sprintf("A list of all visible pages, out of %d", pages),
		"server | user | mean pages | "+sampleColumns+" | opening p50 / p99 ms")
	defer fmt.Println()
	return eachTrial(ctx, db, setup{config: configOf("wiki_guest", "wiki_recipe")}, func(t *trial) error {
		return t.openTrees(ctx)
	})
}

func (t *trial) openTrees(ctx context.Context) error {
	data, err := readWiki(ctx, t.db, false)
	if err != nil {
		return err
	}
	pagesOf := func(user int) []record {
		isHidden := func(page record) bool { return !data.tree.sees(user, numberOf(page["id"])) }
		return slices.DeleteFunc(slices.Clone(data.tables["pages"]), isHidden)
	}
	s := &screens{server: t.server, app: wikiApplication}
	defer s.close()
	if err := s.open(ctx, 1+2*listOpeners, []string{"favourites"}, func(int, string) int { return noInput }); err != nil {
		return err
	}
	// open lets some users open the list, one after another.
	open := func(first, count int) (int, error) {
		for _, c := range s.all[first : first+count] {
			if err := c.push("tree", noInput); err != nil {
				return 0, err
			}
			if err := s.awaitAll(ctx); err != nil {
				return 0, err
			}
		}
		return count, nil
	}
	if _, err := open(0, 1); err != nil {
		return err
	}
	for i, kind := range []string{"guest", "member"} {
		first, seen := 1+i*listOpeners, 0
		for user := range listOpeners {
			seen += len(pagesOf(first + user))
		}
		s.openings.Reset()
		cost, err := t.measure(ctx, kind, func() (int, error) { return open(first, listOpeners) })
		if err != nil {
			return err
		}
		fmt.Printf("| %s | %s | %d | %s | %s |\n", t.name, kind, seen/listOpeners, cost, quantileCell(&s.openings))
	}
	return s.verify(ctx, func(user int, v view) ([]record, error) {
		if v.query == "tree" {
			return pagesOf(user), nil
		}
		return data.rows(ctx, t.db, user, v)
	})
}
