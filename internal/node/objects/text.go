package objects

import (
	"encoding/json"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// pieceBytes is how much of a text is encoded at once. As JSON a text may be six times as long, and
// while a client does not read, what was encoded stays in memory.
const pieceBytes = 4 << 10

// answer writes JSON that has long texts. It keeps the first error, after which it does nothing.
type answer struct {
	w   io.Writer
	err error
}

func (a *answer) printf(format string, args ...any) {
	if a.err == nil {
		_, a.err = fmt.Fprintf(a.w, format, args...)
	}
}

// writeText writes valid UTF-8 as a string.
func writeText[T string | []byte](a *answer, text T) {
	a.printf(`"`)
	for len(text) > 0 && a.err == nil {
		n := min(pieceBytes, len(text))
		for n < len(text) && !utf8.RuneStart(text[n]) {
			n--
		}
		var raw []byte
		if raw, a.err = wire.Marshal(string(text[:n])); a.err == nil {
			_, a.err = a.w.Write(raw[1 : len(raw)-1])
		}
		text = text[n:]
	}
	a.printf(`"`)
}

// entry writes an entry of a log.
func (a *answer) entry(e stream.Entry) {
	at, err := json.Marshal(e.Time.UTC())
	if a.err == nil {
		a.err = err
	}
	a.printf(`{"seq":%d,"time":%s,"text":`, e.Offset, at)
	writeText(a, e.Data)
	a.printf("}")
}
