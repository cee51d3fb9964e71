//go:build unix

package cli

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// streamProgram has what the guide's block takes for granted. The block runs as a program of its
// own, because it prints, and because its address must become that of the test's server.
const streamProgram = `package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/tidewire/tidewire/client/durable"
)

const backendKey = "` + backendKey + `"

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	BLOCK
}
`

func TestGoStreamOfTheDocumentationIsWrittenAndReadBack(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := serve(t, openConfig+"durable_streams: [{pattern: 'reply.{project}.{run}', guard: authenticated}]", nil)
	block := firstGoBlock(t, "guides/ai-replies.md", "http://localhost:8080", s.url)
	program := file(t, "main.go", strings.Replace(streamProgram, "BLOCK", block, 1))
	run := exec.CommandContext(t.Context(), testenv.Program(t, "go"), "run", program)
	var stderr strings.Builder
	run.Stderr = &stderr
	out, err := run.Output()
	if want := "\"Hello\" <nil>\n"; err != nil || string(out) != want {
		t.Errorf("the block printed %q, %v, want %q\n%s", out, err, want, &stderr)
	}
}
