//go:build unix

package adapters_test

import (
	"os"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

var node = fixture{
	command: func(t testing.TB, _ string) []string {
		program := testenv.Program(t, "node")
		for _, path := range []string{"testdata/node/node_modules", "../../js/dist/endpoints/index.js"} {
			if _, err := os.Stat(path); err != nil {
				testenv.Missing(t, path+", which make adapter-deps provides,")
			}
		}
		return []string{program, "testdata/node/app.mjs"}
	},
}

func TestNode(t *testing.T)      { conform(t, node) }
func BenchmarkNode(b *testing.B) { measure(b, node) }
