package doctor

import (
	"context"
	"errors"
	"net/http"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/node/webhooks"
)

// webhooks sends a test event. As in [doctor.app], a backend that is down is only a warning.
func (d *doctor) webhooks(ctx context.Context, s *server.Server) {
	declared, err := s.CheckWebhooks(ctx)
	response, responded := errors.AsType[*webhooks.ResponseError](err)
	switch {
	case !declared:
	case err == nil:
		d.say("ok", "webhooks: the backend acknowledges a signed test event")
	case !responded, response.Status >= http.StatusBadGateway && response.Status <= http.StatusGatewayTimeout:
		d.say("warn", "webhooks: the backend cannot be reached: %v", err)
		d.say("", "fix: start the backend, or correct app.url; until then, events wait for up to 24 hours")
	default:
		const otherwise = `respond to a body that has "events" with status 204, also for types that the handler does not know`
		d.fail(fixApp(response.Status, otherwise), "webhooks: a test event is not acknowledged: %v", err)
	}
}
