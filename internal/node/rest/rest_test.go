package rest_test

import (
	"errors"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// A parameter that cannot be read must not pass for a missing one.
func TestParametersThatCannotBeReadAreRefused(t *testing.T) {
	t.Parallel()
	for query, ok := range map[string]bool{
		"": true, "last=2": true, "last=2&limit=1": true,
		"last=2;limit=1": false, "last=%zz": false, "first=2": false,
	} {
		r := httptest.NewRequest("GET", "/", nil)
		r.URL.RawQuery = query
		err := rest.ForClients("GET", "/", nil, "last", "limit").Check(r)
		if ok && err != nil || !ok && !errors.Is(err, &wire.Error{Code: wire.CodeQueryInvalid}) {
			t.Errorf("?%s: %v, want accepted: %v", query, err, ok)
		}
	}
}

func TestABodyThatDoesNotFitIsExplainedWithoutGo(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		"":                     "the body is empty",
		"[]":                   "the body must be an object (got array)",
		`{"ms":1.5}`:           "ms must be an integer (got number 1.5)",
		`{"all":[{"ms":"x"}]}`: "ms must be an integer (got string)",
		`{"all":true}`:         "all must be an array (got bool)",
		`{"raw":1}`:            "raw must be a string in base64 (got number)",
		`{"at":1}`:             "at must be a string (got number)",
		`{"host":1}`:           "host must be a string (got number)",
		`{"count":-1}`:         "count must be a non-negative integer (got number -1)",
	} {
		type item struct {
			MS int `json:"ms"`
		}
		var v struct {
			item
			All   []item     `json:"all"`
			Raw   []byte     `json:"raw"`
			At    *string    `json:"at"`
			Host  netip.Addr `json:"host"`
			Count uint       `json:"count"`
		}
		err := wire.AsError(rest.Decode(httptest.NewRecorder(), httptest.NewRequest("POST", "/", strings.NewReader(body)), 100, &v))
		if err.Code != wire.CodeBodyInvalid || err.Message != want {
			t.Errorf("%s: %v, want %q", body, err, want)
		}
	}
}
