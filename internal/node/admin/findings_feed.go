package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/feed"
)

// diagnoseTime bounds the question to the database about a feed that is down.
const diagnoseTime = time.Second

// invalidPassword is an error code of PostgreSQL.
const invalidPassword = "28P01"

// meanwhile says what a missing feed means while the database answers.
const meanwhile = "Row guards decide by reads and documents are polled, so both work, with more delay and more load on the database"

// feedFindings names the cause while this node's live queries are stale.
func (a *API) feedFindings(ctx context.Context) []finding.Finding {
	if a.Queries == nil || !a.Queries.Stats().Outage {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, diagnoseTime)
	defer cancel()
	stale := func(code, cause, fix string) finding.Finding {
		message := fmt.Sprintf("Live queries on node %s are stale: %s.", a.node(), cause)
		return finding.Finding{Code: code, Severity: finding.Critical, Subject: a.node(), Message: message, Fix: fix}
	}
	if a.Queries.Stats().Overloaded {
		cause := "changes arrive faster than it applies them. New subscriptions wait until it has caught up"
		return []finding.Finding{stale("NODE_OVERLOADED", cause, "Add a node or cores, or slow down the bulk write. A CPU profile shows where the time goes.")}
	}
	obstacles, err := feedObstacles(ctx, a.Queries.Database)
	var refusal interface{ SQLState() string }
	if errors.As(err, &refusal) && refusal.SQLState() == invalidPassword {
		return []finding.Finding{stale("DATABASE_UNREACHABLE", "the database rejects its password", "Put the current password into the database URL, and reload the configuration.")}
	}
	if err != nil {
		return []finding.Finding{stale("DATABASE_UNREACHABLE", "the database does not answer", "Check the database and the network. The server log has the error.")}
	}
	var found []finding.Finding
	for _, o := range obstacles {
		found = append(found, stale("FEED_BLOCKED", o.Cause+". "+meanwhile, "To unblock it, "+o.Fix+"."))
	}
	if len(found) == 0 {
		found = append(found, stale("FEED_DOWN", "its change feed is down or behind. "+meanwhile, "Run tidewire doctor. The server log says why the feed has stopped."))
	}
	return found
}

func feedObstacles(ctx context.Context, db feed.Database) ([]feed.Obstacle, error) {
	if diagnoser, ok := feed.As[feed.Diagnoser](db); ok {
		return diagnoser.Obstacles(ctx)
	}
	return nil, nil
}
