package mutations

import (
	"bytes"
	"io"
	"net/http"

	"github.com/tidewire/tidewire/internal/node/rest"
)

// largeRecords is the size of records at which a batch ends, and a response is written in pieces.
// Encoding it whole would take several times its size.
const largeRecords = 4 << 20

func (a *answer) recordBytes() (size int) {
	for _, r := range a.Records {
		size += len(r.Of) + len(r.ID) + len(r.Row)
	}
	return size
}

// send writes the response to a single mutation.
func (a *answer) send(w http.ResponseWriter) {
	if a.recordBytes() < largeRecords {
		rest.Answer(w, a)
		return
	}
	rest.JSON(w)
	outcome{answer: a}.writeInPieces(w)
}

func (o outcome) writeInPieces(w io.Writer) {
	if o.answer == nil || len(o.Records) == 0 {
		rest.Encode(w, o)
		return
	}
	others := *o.answer
	others.Records = nil
	writeWithList(w, others, "records", len(o.Records), func(i int) { rest.Encode(w, o.Records[i]) })
}

// writeWithList writes an object that is not empty, with a further member that is a list of n
// items. Errors mean that the client has gone.
func writeWithList(w io.Writer, object any, name string, n int, writeItem func(i int)) {
	var members bytes.Buffer
	rest.Encode(&members, object)
	_, _ = w.Write(bytes.TrimSuffix(members.Bytes(), []byte("}\n")))
	_, _ = io.WriteString(w, `,"`+name+`":[`)
	for i := range n {
		if i > 0 {
			_, _ = io.WriteString(w, ",")
		}
		writeItem(i)
	}
	_, _ = io.WriteString(w, "]}\n")
}
