package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// filterKeys let clients filter and sort the query "board".
const filterKeys = `    filter: [state, points, assignee_id, creator_id, title, labels.id]
    sort: [id, points]
    order: id DESC
`

// filterTest is a member of a filter, with the SQL that selects the same issues.
type filterTest struct {
	column string
	value  any
	sql    string
}

// filterKinds makes tests with random values for a project. The last two need the database.
var filterKinds = []func(r *rand.Rand, project int) filterTest{
	func(r *rand.Rand, _ int) filterTest {
		if r.IntN(2) == 0 {
			return filterTest{"state", "open", "state = 'open'"}
		}
		return filterTest{"state", record{"notIn": []string{"closed"}}, "state <> 'closed'"}
	},
	func(r *rand.Rand, _ int) filterTest {
		n := 1 + r.IntN(7)
		if r.IntN(2) == 0 {
			return filterTest{"points", record{"lte": n}, fmt.Sprint("points <= ", n)}
		}
		return filterTest{"points", record{"in": []int{1, n + 1}}, fmt.Sprintf("points IN (1, %d)", n+1)}
	},
	func(r *rand.Rand, project int) filterTest {
		person := project + projects*r.IntN(assignees)
		if r.IntN(2) == 0 {
			return filterTest{"assignee_id", person, fmt.Sprint("assignee_id = ", person)}
		}
		return filterTest{"assignee_id", record{"not": person}, fmt.Sprint("assignee_id <> ", person)}
	},
	func(r *rand.Rand, project int) filterTest {
		person := project + projects*r.IntN(assignees)
		either := []record{{"assignee_id": person}, {"creator_id": person}}
		return filterTest{"or", either, fmt.Sprintf("%d IN (assignee_id, creator_id)", person)}
	},
	func(r *rand.Rand, _ int) filterTest {
		text := fmt.Sprint("topic", 1+r.IntN(9))
		return filterTest{"title", record{"contains": text}, "title LIKE '%" + text + "%'"}
	},
	func(r *rand.Rand, _ int) filterTest {
		label := r.IntN(labels)
		linked := fmt.Sprintf("id IN (SELECT issue_id FROM issue_label WHERE label_id = %d)", label)
		return filterTest{"labels", record{"some": record{"id": label}}, linked}
	},
}

// boardSorts has the inputs of sort, each with its SQL.
var boardSorts = []struct {
	input []string
	sql   string
}{{nil, "id DESC"}, {nil, "id DESC"}, {[]string{"-points", "-id"}, "points DESC, id DESC"}, {[]string{"points", "-id"}, "points, id DESC"}}

// filtered gives each user one to three tests of the first kinds, and a sort. No two users have the
// same input. The seed decides the forms, and shift moves the users to other projects.
func filtered(kinds, shift int) func(user int) subscription {
	taken := map[string]bool{}
	return func(user int) subscription {
		r := rand.New(rand.NewPCG(3, uint64(user)))
		user += shift
		for {
			s := subscription{query: "board", user: user, project: user % projects}
			filter, conditions := record{}, []string{}
			for _, kind := range r.Perm(kinds)[:1+r.IntN(3)] {
				test := filterKinds[kind](r, s.project)
				filter[test.column] = test.value
				conditions = append(conditions, test.sql)
			}
			sort := boardSorts[r.IntN(len(boardSorts))]
			input, _ := json.Marshal(record{"p": s.project, "filter": filter, "sort": sort.input})
			s.input, s.where, s.order = string(input), strings.Join(conditions, " AND "), sort.sql
			if !taken[s.input] {
				taken[s.input] = true
				return s
			}
		}
	}
}

// filters measures the mix while every client has a filter of its own, and what a new form costs.
func filters(ctx context.Context, _ []target) error {
	db, err := startStore(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	clients := cmp.Or(*clientCount, 2000)
	printHeading(fmt.Sprintf("Filters: %d clients, %g writes a second, %s", clients, *writeRate, *databaseKind), "filters | operation | "+sampleColumns)
	defer fmt.Println()
	s := setup{
		config:  strings.Replace(configOf("board"), "    order: id DESC\n", filterKeys, 1),
		prepare: []statement{sqlOf(`CREATE INDEX issue_points ON issue (project_id, points, id)`), sqlOf(`CREATE INDEX label_issues ON issue_label (label_id, issue_id)`)},
	}
	for _, variant := range []struct {
		name      string
		subscribe func(user int) subscription
	}{{"none", byProject("board")}, {"columns", filtered(4, 0)}, {"all", filtered(len(filterKinds), 0)}} {
		if !slices.Contains(strings.Split(*filterNames, ","), variant.name) {
			continue
		}
		err := eachTrial(ctx, db, s, func(t *trial) error { return t.writeUnderFilters(ctx, variant.name, clients, variant.subscribe) })
		if err != nil {
			return err
		}
	}
	if !slices.Contains(strings.Split(*filterNames, ","), "forms") {
		return nil
	}
	return eachTrial(ctx, db, s, func(t *trial) error { return t.openForms(ctx) })
}

func (t *trial) writeUnderFilters(ctx context.Context, label string, clients int, subscribe func(user int) subscription) error {
	a := &audience{server: t.server}
	defer a.close()
	opening, err := t.measure(ctx, "filters "+label+" open", func() (int, error) { return clients, a.open(ctx, clients, subscribe) })
	if err != nil {
		return err
	}
	fmt.Printf("| %s | open | %s |\n", label, opening)
	// A filter may hide the issue that has a write's stamp, so the clients are compared at the end.
	b := &boardTrial{t, a, newBoardWriter(a)}
	write := func() error { return b.write(ctx, "mix") }
	if _, err := paced(2*time.Second, write); err != nil {
		return err
	}
	c, err := t.measure(ctx, "filters "+label, func() (int, error) { return paced(lengthOr(20*time.Second), write) })
	if err != nil {
		return err
	}
	fmt.Printf("| %s | write | %s |\n", label, c)
	return a.verify(ctx, boardsOf(ctx, t.db))
}

// openForms opens one filter after the other, each of a form that the server does not know. It then
// opens the same forms for other users and projects.
func (t *trial) openForms(ctx context.Context) error {
	const forms, warmUp = 100, 20
	var users []int
	known := map[string]bool{}
	for user := 0; len(users) < warmUp+forms; user++ {
		if form := formOf(filtered(len(filterKinds), 0)(user)); !known[form] {
			known[form] = true
			users = append(users, user)
		}
	}
	var opened []*audience
	defer func() {
		for _, a := range opened {
			a.close()
		}
	}()
	open := func(users []int, shift int) (int, error) {
		for _, user := range users {
			a, err := t.server.view(ctx, 1, func(int) subscription { return filtered(len(filterKinds), shift)(user) })
			opened = append(opened, a)
			if err != nil {
				return 0, err
			}
		}
		return len(users), nil
	}
	if _, err := open(users[:warmUp], 0); err != nil {
		return err
	}
	for i, label := range []string{"new form", "known form"} {
		c, err := t.measure(ctx, label, func() (int, error) { return open(users[warmUp:], i*(people/2+1)) })
		if err != nil {
			return err
		}
		fmt.Printf("| all | %s | %s |\n", label, c)
	}
	return nil
}

// formOf returns the input of a subscription without its numbers.
func formOf(s subscription) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, s.input)
}
