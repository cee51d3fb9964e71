package checks

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/tidewire/tidewire/internal/db/outbox"
	"github.com/tidewire/tidewire/internal/node/webhooks"
)

// webhooks sends a test event. As in [examination.app], a backend that is down is only a warning.
func (x *examination) webhooks(ctx context.Context) {
	declared, err := x.server.CheckWebhooks(ctx)
	response, responded := errors.AsType[*webhooks.ResponseError](err)
	switch {
	case !declared:
	case err == nil:
		x.passed("webhooks: the backend acknowledges a signed test event")
	case !responded, response.Status >= http.StatusBadGateway && response.Status <= http.StatusGatewayTimeout:
		x.warn("WEBHOOKS_FAILING", "app.url",
			fmt.Sprintf("webhooks: the backend cannot be reached: %v", err),
			"start the backend, or correct app.url; until then, events wait for up to 24 hours, and committed ones without limit")
	default:
		const otherwise = `respond to a body that has "events" with status 204, also for types that the handler does not know`
		x.fail("WEBHOOKS_FAILING", "app.url",
			fmt.Sprintf("webhooks: a test event is not acknowledged: %v", err),
			fixApp(response.Status, otherwise))
	}
}

// eventTable checks that the role can store the events of committed mutations.
func (x *examination) eventTable(ctx context.Context) {
	events := outbox.Of(x.db)
	if events == nil || !x.cfg.HasCommitted() {
		return
	}
	switch place, err := events.Locate(ctx); {
	case err != nil:
		x.failDatabase(err)
	case place.Fix != "":
		x.fail("WEBHOOKS_TABLE", "committed", "webhooks: the role may not create or use the tables for committed events", place.Fix)
	default:
		x.passed("webhooks: the database can store committed events")
	}
}
