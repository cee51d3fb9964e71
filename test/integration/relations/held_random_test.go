package relations_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// twoScreens shows the frames of one connection twice: as the protocol prescribes, and at once.
type twoScreens struct {
	mu             sync.Mutex
	holding, eager holdingPage
	reached        int
}

func (s *twoScreens) follow(p *rawPage) {
	for {
		var f pageFrame
		_, data, err := p.conn.Read(p.t.Context())
		if err != nil || json.Unmarshal(data, &f) != nil {
			return
		}
		s.mu.Lock()
		s.holding.take(f)
		s.eager.apply(f)
		if f.Type == "reached" {
			s.reached++
		}
		s.mu.Unlock()
	}
}

func (s *twoScreens) await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	testenv.Eventually(t, what, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return holds()
	})
}

// annsTasks knows which of the tasks 10 to 13 Ann may see.
type annsTasks struct {
	*rand.Rand
	project map[int]int
	member  map[int]bool
}

func (a *annsTasks) reset() string {
	a.project = map[int]int{10: 1, 11: 1, 12: 1, 13: 2}
	a.member = map[int]bool{1: true, 2: true}
	return `UPDATE task SET lane = 1, project = 1 + id / 13 WHERE id = 2 OR id >= 10; DELETE FROM ban WHERE project < 3;
		INSERT INTO member VALUES (1, 1, 'ann'), (2, 2, 'ann') ON CONFLICT DO NOTHING`
}

func (a *annsTasks) write() string {
	task, project := 10+a.IntN(4), 1+a.IntN(2)
	switch kind := a.IntN(10); {
	case kind < 5:
		return fmt.Sprintf("UPDATE task SET lane = %d WHERE id = %d", pick(a.Rand, 1, 2, 3, 3), task)
	case kind < 8:
		a.project[task] = pick(a.Rand, 1, 2, 3, 3)
		return fmt.Sprintf("UPDATE task SET project = %d WHERE id = %d", a.project[task], task)
	case !a.member[project]:
		a.member[project] = true
		return fmt.Sprintf("INSERT INTO member VALUES (%d, %[1]d, 'ann'); DELETE FROM ban WHERE project = %[1]d", project)
	case kind == 8:
		a.member[project] = false
		return fmt.Sprintf("DELETE FROM member WHERE id = %d; INSERT INTO ban VALUES (1%[1]d, %[1]d, 'ann')", project)
	}
	return fmt.Sprint("UPDATE note SET task = ", task)
}

// No read returns during a round and no wait times out, so only the server can end one.
func TestHoldingFramesNeverKeepsAHiddenRow(t *testing.T) {
	testenv.Rare(t)
	onProjects(t, everyRule, func(t *testing.T, l projects) {
		p := l.openWith("counted", 1, 2)
		for _, name := range []string{"annotated", "policed"} {
			p.askForLane(name, 2, 1, "null")
			p.want("subscribed", "snapshot")
		}
		s := &twoScreens{
			holding: holdingPage{unsettled: map[uint64]bool{}, lists: map[int]map[string]bool{}},
			eager:   holdingPage{lists: map[int]map[string]bool{}},
		}
		go s.follow(p)
		l.Exec("INSERT INTO task VALUES (10, 1, 1), (11, 1, 1), (12, 1, 1), (13, 2, 1)")
		tasks := annsTasks{Rand: testenv.NewRand(testenv.Seed(t), 0)}
		keepsNoHiddenRow := func() bool {
			for id, lists := range s.holding.lists {
				for list := range lists {
					if id >= 10 && !tasks.member[tasks.project[id]] && !s.eager.lists[id][list] {
						return false
					}
				}
			}
			return true
		}
		for round := range 15 {
			check(t, l.Begin(tasks.reset()).Commit())
			p.send(`{"type":"reach","id":"1"}`)
			s.await(t, "all frames", func() bool { return s.reached > round && len(s.holding.held) == 0 })
			story := []string{"the end of the wait after"}
			resume := l.stopReads()
			l.commitAndAwaitFeed("UPDATE task SET lane = 2 WHERE id = 2") // The page waits from here on.
			for range 6 {
				sql := tasks.write()
				story = append(story, sql)
				l.commitAndAwaitFeed(sql + "; UPDATE task SET lane = lane + 1 WHERE id = 4") // It is never empty.
				time.Sleep(3 * time.Millisecond)                                             // A frame that comes later is checked with the next commit.
				s.await(t, strings.Join(story, "\n"), keepsNoHiddenRow)
			}
			resume()
		}
	})
}
