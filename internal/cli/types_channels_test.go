package cli

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// The browser package's tests compile the file.
func TestTypesDefineChannelsBesideOtherNames(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, `CREATE TABLE rooms(id INTEGER PRIMARY KEY)`)
	out := mustRun(t, "types", "-c", writeConfig(t, "database: sqlite:"+path+`
channels:
  - {pattern: 'room.{id}', guard: public}
  - {pattern: 'org.{org}.feed:{kind}', guard: public}
  - {pattern: news, guard: public}
  - {pattern: 'doc.{id}', guard: public}
  - {pattern: 'doc.{id}.{page}', guard: public}
  - {pattern: 'define.{id}', guard: public}
  - {pattern: 'log.*', guard: public}
  - {pattern: '**', guard: public}
queries:
  - {name: room, from: rooms, guard: public}
  - {name: newsChannel, from: rooms, guard: public}
  - {name: defineChannel, from: rooms, guard: public}
`))
	testenv.Written(t, "testdata/types-channels.gen.ts", []byte(out), *update)
}

func TestTypesDefineChannelsWithoutADatabase(t *testing.T) {
	t.Parallel()
	out := mustRun(t, "types", "-c", writeConfig(t, "channels: [{pattern: 'room.{id}', guard: public}]"))
	const want = "import { defineChannel } from 'tidewire'\n\nexport const roomChannel = /* @__PURE__ */ defineChannel('room.{id}')\n"
	if !strings.HasSuffix(out, want) {
		t.Errorf("types = %q, want it to end in %q", out, want)
	}
}
