package relations_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
)

func TestFeedResetSendsOnlyResultsThatDiffer(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(trackerDDL + `INSERT INTO projects (id) VALUES (1), (2); INSERT INTO members VALUES (1, 1, 1), (2, 2, 2);
			INSERT INTO tasks (id, project_id) VALUES (10, 1), (20, 2); INSERT INTO comments VALUES (100, 10)`)
		lossy := &restarting{Database: db.Database}
		e := start(&database{Database: lossy, t: t, try: db.try})
		declareTracker(t, e.Engine)
		check(t, e.DeclareEntity(listing))
		changed := e.open("tasks", "", 2)
		epochs := map[*live.Entry]string{}
		for _, def := range []query.Definition{{Entity: "listing", Limit: 1}, {Entity: "task"}, overview, byProject, taskSQL} {
			en := must(e.try(def, ""))
			epochs[en] = en.Epoch()
		}
		e.settle()
		lossy.lose.Store(true)
		db.exec("UPDATE tasks SET id = 21 WHERE id = 20")
		e.await(changed, "21")
		for en, epoch := range epochs {
			if e.settle(en); len(e.frames(en)) > 0 || en.Epoch() != epoch {
				t.Errorf("%s was sent again", brief(en))
			}
		}
		db.exec("INSERT INTO tasks VALUES (5, 1, ''); INSERT INTO projects (id) VALUES (0)")
		for en := range epochs {
			if e.settle(en); len(e.frames(en)) != 1 {
				t.Errorf("%s did not follow the next commit in one frame", brief(en))
			}
		}
	})
}
