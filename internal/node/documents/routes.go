package documents

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/actorjson"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// Routes returns the operations by which a backend reads and edits documents.
func (s *Service) Routes(problems *rest.Problems) []rest.Route {
	route := func(method, path string, serve func(context.Context, *visit, http.ResponseWriter, *http.Request) error) rest.Route {
		return rest.ForBackends(method, path, func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), s.cfg.Timeout)
			defer cancel()
			v, err := s.visitOf(ctx, r)
			if err == nil {
				v.ifState = r.Header.Get(ifStateHeader)
				err = serve(ctx, v, w, r)
			}
			if err != nil {
				problems.Write(w, s.toldToBackend(r.PathValue("name"), err))
			}
		}, "actor")
	}
	return []rest.Route{
		route(http.MethodGet, "/v1/documents/{name}", s.serveRead),
		route(http.MethodPost, "/v1/documents/{name}", s.serveUpdate((*visit).edit)),
		route(http.MethodPost, "/v1/documents/{name}/seed", s.serveUpdate((*visit).seed)),
	}
}

func (s *Service) visitOf(ctx context.Context, r *http.Request) (*visit, error) {
	if s.stats.draining.Load() {
		return nil, wire.Draining()
	}
	actor := access.Trust(access.Actor{})
	if given, asUser := r.URL.Query()["actor"]; asUser {
		// A user that the caller has lost on the way must not become the backend, or a visitor.
		if len(given) != 1 || !strings.HasPrefix(strings.TrimSpace(given[0]), "{") {
			return nil, wire.Errorf(wire.CodeQueryInvalid, `actor must be one JSON object, such as {"id": "7", "claims": {}}`)
		}
		var err error
		if actor, err = actorjson.Parse([]byte(given[0])); err != nil {
			return nil, err
		}
	}
	return s.newVisit(ctx, r.PathValue("name"), actor)
}

func (s *Service) serveRead(ctx context.Context, v *visit, w http.ResponseWriter, _ *http.Request) error {
	return v.read(ctx, func(state *yupdate.Update, data []byte) {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(s.cfg.Timeout))
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", strconv.Itoa(len(data)))
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Tidewire-Max-Bytes", strconv.Itoa(v.doc.decl.Load().MaxBytes))
		w.Header().Set(stateHeader, stateOf(data))
		w.Header().Set(authorsHeader, authorsOf(state))
		_, _ = w.Write(data) // The backend has left, and reads again.
	})
}

// serveUpdate serves a request whose body is an update.
func (s *Service) serveUpdate(store func(*visit, context.Context, *yupdate.Update) (bool, error)) func(context.Context, *visit, http.ResponseWriter, *http.Request) error {
	return func(ctx context.Context, v *visit, w http.ResponseWriter, r *http.Request) error {
		maxBytes := v.doc.decl.Load().MaxBytes
		limit := uploadBytes(maxBytes)
		expected := limit
		if r.ContentLength >= 0 {
			expected = int(min(r.ContentLength, int64(limit)))
		}
		release, err := s.reserve(ctx, expected)
		if err != nil {
			return err
		}
		defer release()
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(s.cfg.Timeout))
		data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, int64(limit)))
		var update *yupdate.Update
		if err == nil {
			update, err = parseUpload(data, maxBytes)
		}
		if _, tooLong := errors.AsType[*http.MaxBytesError](err); tooLong || errors.Is(err, yupdate.ErrTooLarge) {
			return errTooLarge("the update is far larger than max_bytes, which is %d", maxBytes)
		}
		if err != nil {
			return wire.Errorf(wire.CodeBodyInvalid, "the body is not a Yjs update in format v1: %v", err)
		}
		stored, err := store(v, ctx, update)
		if err == nil {
			rest.Answer(w, map[string]bool{"stored": stored})
		}
		return err
	}
}
