package ratelog

import (
	"context"
	"log/slog"
)

// maxSubjects is how often a logger of failures repeats one message in 10 s.
const maxSubjects = 3

// Failures returns a logger for what an outage makes fail once for each result, table or client.
// The first attribute of a warning or an error is its subject, such as a query. In 10 s, a message
// is logged once for a subject, and for three subjects at most. The attribute "omitted" counts the
// lines that were left out since the previous one. Lower levels are not limited.
func Failures(log *slog.Logger) *slog.Logger {
	if log == nil {
		return nil
	}
	return slog.New(limited{log.Handler(), &Logger{}})
}

type limited struct {
	slog.Handler
	limit *Logger
}

func (h limited) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return h.Handler.Handle(ctx, r)
	}
	key := r.Message
	for subject := range r.Attrs {
		key += " " + subject.Value.String()
		break
	}
	omitted, ok := h.limit.admit(key, r.Message)
	if !ok {
		return nil
	}
	if omitted > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("omitted", omitted))
	}
	return h.Handler.Handle(ctx, r)
}

func (h limited) WithAttrs(attrs []slog.Attr) slog.Handler {
	return limited{h.Handler.WithAttrs(attrs), h.limit}
}

func (h limited) WithGroup(name string) slog.Handler {
	return limited{h.Handler.WithGroup(name), h.limit}
}
