package writes_test

import (
	"context"
	"errors"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestRepeatedResponsesAskALateGuardAboutThePresentRow(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(teamPayroll)
		insert := func() string { return w.post("bob", "insert", "one-key", `{"input": {"id": 2, "name": "x"}}`) }
		w.wantSalary("the first answer, about another team", insert(), false)
		w.wantSalary("its repetition", insert(), false)
		w.exec("UPDATE people SET team = 2, salary = 5")
		w.wantSalary("a value from before he could query the row", insert(), false)
		w.exec("UPDATE people SET salary = 7001")
		w.wantSalary("a value that he can query now", insert(), true)

		w.serveStaff(guardedPayroll("team = $team", func(context.Context, tidewire.Access) error { return errors.New("away") }))
		w.wantSalary("while the guard fails", insert(), false)
		w.serveStaff(tidewire.Query{Guard: onlyIf(func(tidewire.Access) bool { return false })})
		w.wantSalary("under a new guard", insert(), false)
		w.serveStaff(teamPayroll)
		w.exec("DELETE FROM people WHERE id = 2")
		w.wantSalary("after the row has gone", insert(), false)
	})
}
