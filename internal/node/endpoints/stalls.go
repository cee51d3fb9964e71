package endpoints

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
)

// longestStall bounds the repetition of a failed lookup.
const longestStall = time.Minute

// stalls has the tables in which a lookup has failed, as it does while a migration locks them.
// The failed lookup is repeated in the background, and the matcher skips the table until that has
// ended. So it waits for a lock only once. The matcher's goroutine owns it.
type stalls struct {
	db        sqldialect.Selector
	repeating sync.WaitGroup
	ended     map[row.Name]chan struct{} // each closed by its repetition
}

func (s *stalls) has(table row.Name) bool { return s.ended[table] != nil }

func (s *stalls) add(ctx context.Context, failed *lookup) {
	ended, statement := make(chan struct{}), failed.statement()
	s.ended[failed.table] = ended
	s.repeating.Go(func() {
		defer close(ended)
		ctx, cancel := context.WithTimeout(ctx, longestStall)
		defer cancel()
		_, _ = s.db.Select(ctx, statement) // After an error too, the next lookup tries again.
	})
}

// dropEnded lets lookups enter the tables again whose repetitions have ended.
func (s *stalls) dropEnded() {
	maps.DeleteFunc(s.ended, func(_ row.Name, ended chan struct{}) bool {
		select {
		case <-ended:
			return true
		default:
			return false
		}
	})
}
