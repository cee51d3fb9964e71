package queries

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestClaimsOfReturningClientsAreBoundedInTimeAndNumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r returning
		ann, bob := returnKey{1}, returnKey{2}
		r.add(ann)
		r.add(bob)
		time.Sleep(returnWithin)
		r.add(bob)
		time.Sleep(time.Second)
		if r.has(ann) || !r.has(bob) {
			t.Errorf("has the old claim: %t, and the renewed one: %t", r.has(ann), r.has(bob))
		}
		for range maxReturning {
			r.add(ann)
		}
		if r.has(bob) {
			t.Error("the oldest claim has stayed beyond the bound")
		}
	})
}
