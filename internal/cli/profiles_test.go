package cli

import (
	"compress/gzip"
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestProfilesNeedTheSettingAndAnAdminKey(t *testing.T) {
	t.Parallel()
	serveReloadable(t, "").want(reloadKey, "GET /v1/profiles/heap", http.StatusNotFound, "profiling: true")

	s := serveReloadable(t, "profiling: true\n")
	s.want("", "GET /v1/profiles/heap", http.StatusUnauthorized)
	s.want(readKey, "GET /v1/profiles/heap", http.StatusForbidden)
	s.want(reloadKey, "GET /v1/profiles/cmdline", http.StatusNotFound, "want cpu, heap")
	s.want(reloadKey, "GET /v1/profiles/heap?seconds=1", http.StatusBadRequest)
	s.want(reloadKey, "GET /v1/profiles/cpu?seconds=0", http.StatusBadRequest)
	s.want(reloadKey, "GET /v1/profiles/cpu?seconds=301", http.StatusBadRequest)

	// go tool pprof sends the key as the password of the URL, which no other route accepts.
	withPassword := func(key, path string) *http.Response {
		r := orPanic(http.NewRequestWithContext(t.Context(), http.MethodGet, strings.Replace(s.url, "//", "//:"+key+"@", 1)+path, nil))
		r.Close = true
		response := orPanic(http.DefaultClient.Do(r))
		t.Cleanup(func() { _ = response.Body.Close() })
		return response
	}
	for key, path := range map[string]string{reloadKey: "/v1/config", "wrong-key-0123456789": "/v1/profiles/heap"} {
		if status := withPassword(key, path).StatusCode; status != http.StatusUnauthorized {
			t.Errorf("%s with the password %s = %d, want 401", path, key, status)
		}
	}
	for name, sampleType := range map[string]string{"heap": "inuse_space", "cpu?seconds=1": "nanoseconds", "mutex?seconds=1": "contentions"} {
		profile := orPanic(io.ReadAll(orPanic(gzip.NewReader(withPassword(reloadKey, "/v1/profiles/"+name).Body))))
		if !strings.Contains(string(profile), sampleType) {
			t.Errorf("the profile %s has no samples of %s", name, sampleType)
		}
	}
	s.want(reloadKey, "GET /v1/audit", http.StatusOK, "/v1/profiles/cpu")
}
