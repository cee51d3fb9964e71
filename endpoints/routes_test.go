package endpoints

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLateWritesCountForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		after := &aftermath{client: &client{}, from: origin{route: "/a"}, began: time.Now()}
		for _, step := range []struct {
			wait time.Duration
			sql  string
			want int
		}{
			{aftermathLife, "DELETE FROM a", 1},
			{time.Second, "DELETE FROM b", 1},
			{lateLife, "DELETE FROM c", 0},
		} {
			time.Sleep(step.wait)
			after.add(call{sql: step.sql}.encode())
			if got := len(after.client.routes.lateWrites("/a")); got != step.want {
				t.Errorf("late writes after %s = %d, want %d", step.sql, got, step.want)
			}
		}
		if after.client.routes.isUsed.Load() {
			t.Error("requests still take the lock")
		}
	})
}

func TestMemoryOfWritesIsBounded(t *testing.T) {
	var memory routes
	var log strayLog
	log.requests.Add(1)
	var group sync.WaitGroup
	for worker := range 4 {
		group.Go(func() {
			for i := range maxLateRoutes / 2 {
				c := call{sql: fmt.Sprintf("DELETE FROM t%d_%d", worker, i)}
				memory.remember("/a", lateWrite{statement: c.encode(), form: formOf(c.sql)})
				count := log.writes.Load()
				log.add(c)
				memory.countOverlaps(c.sql, log.writesSince(count))
			}
		})
	}
	group.Wait()
	got := [...]int{len(memory.lateWrites("/a")), len(memory.byName), len(log.forms)}
	if want := [...]int{maxLateWrites, maxLateRoutes, maxStrayWrites}; got != want {
		t.Errorf("writes, routes and strays = %v, want %v", got, want)
	}
}
