package tidewire

import (
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestReleasedRoutesExist(t *testing.T) {
	t.Parallel()
	n, err := New(Options{})
	if err != nil {
		t.Fatal(err)
	}
	var routes []string
	for _, r := range n.routes {
		route := r.Method + " " + r.Path
		if r.Backend {
			route += " (backend key)"
		}
		routes = append(routes, route)
		for _, parameter := range r.Parameters {
			routes = append(routes, route+" ?"+parameter)
		}
	}
	testenv.Released(t, "test/compat/testdata/routes.txt", routes)
	testenv.Released(t, "test/compat/testdata/e2545df/routes.txt", routes)
	testenv.Released(t, "test/compat/testdata/084b307f/routes.txt", routes)
	testenv.Released(t, "test/compat/testdata/bb17bb23/routes.txt", routes)
	testenv.Released(t, "test/compat/testdata/dc46299f/routes.txt", routes)
	testenv.Released(t, "test/compat/testdata/ea809360/routes.txt", routes)
}
