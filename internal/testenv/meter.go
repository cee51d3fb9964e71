package testenv

import (
	"bytes"
	"encoding/binary"
	"sync/atomic"
	"testing"
)

// The types of PostgreSQL's messages that end a statement or a round trip.
const (
	CommandComplete = 'C'
	ErrorResponse   = 'E'
	ReadyForQuery   = 'Z'
)

// PostgresMessages returns a hook for [Hooks.ToClient] that calls each with every whole message of
// PostgreSQL. The connection must have sslmode=disable.
func PostgresMessages(each func(kind byte, body []byte)) func(data []byte) {
	const headerSize = 5 // The type, and a length that includes itself.
	var pending []byte
	return func(data []byte) {
		pending = append(pending, data...)
		for len(pending) >= headerSize {
			size := 1 + int(binary.BigEndian.Uint32(pending[1:]))
			if len(pending) < size {
				return
			}
			each(pending[0], pending[headerSize:size])
			pending = pending[size:]
		}
	}
}

// Meter is a [Proxy] that counts the work of PostgreSQL before the client learns of it.
type Meter struct {
	*Proxy
	// Statements counts those that were completed or rejected.
	Statements atomic.Int64
	RoundTrips atomic.Int64
	// Tables and ForeignKeys count those that the catalog has described to Tidewire.
	Tables, ForeignKeys atomic.Int64
}

// NewMeter starts a meter for the URL of a database.
func NewMeter(t testing.TB, database string) *Meter {
	t.Helper()
	m := &Meter{}
	watch := func() Hooks { return Hooks{ToClient: PostgresMessages(m.count)} }
	m.Proxy = NewProxy(t, database, ProxyOptions{Watch: watch})
	return m
}

func (m *Meter) count(kind byte, body []byte) {
	const dataRow = 'D'
	switch kind {
	case dataRow:
		m.Tables.Add(int64(bytes.Count(body, []byte(`"viaRoot"`))))
		m.ForeignKeys.Add(int64(bytes.Count(body, []byte(`"Enforced"`))))
	case CommandComplete, ErrorResponse:
		m.Statements.Add(1)
	case ReadyForQuery:
		m.RoundTrips.Add(1)
	}
}
