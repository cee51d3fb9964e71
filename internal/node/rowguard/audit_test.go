package rowguard

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestReadsOfARoundOutlastAnInterruptionButNotTheNode(t *testing.T) {
	for ended, want := range map[string]time.Duration{"round": interruptGrace, "node": 0} {
		synctest.Test(t, func(t *testing.T) {
			node, stop := context.WithCancel(t.Context())
			defer stop()
			round, interrupt := context.WithCancel(node)
			graceful, cancel := withInterruptGrace(node, round)
			defer cancel()
			began := time.Now()
			interrupt()
			if ended == "node" {
				stop()
			}
			<-graceful.Done()
			if got := time.Since(began); got != want {
				t.Errorf("the reads ended %v after the %s, want %v", got, ended, want)
			}
		})
	}
}
