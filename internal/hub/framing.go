package hub

// Framing is how the connections of a form write and read: what stands around a message, a ping and
// a close, and where a message ends among the bytes that come. [WebSocket] is one. Its functions
// run for many connections at once, and may not wait.
type Framing struct {
	// Message appends a text message to dst, as it goes to the socket. It is called once for each
	// form and publication, and the connections of the form share the result.
	Message func(dst, payload []byte) []byte
	// Ping is sent every [Options.HeartbeatInterval]. Nil means that nothing is sent.
	Ping []byte
	// Close returns the last bytes for a peer: that the connection ends, and why. Nil means that it
	// just ends.
	Close func(Reason) []byte
	// Read gives each whole message in data to [Conn.Receive], and returns how many bytes it took.
	// The hub keeps the others, as many as a message may have, and gives them again with what
	// follows. It may change data, and keeps nothing of it.
	//
	// With end, nothing more is read and the connection closes for that reason: a fault of the peer
	// or, with Remote set, its wish.
	//
	// Nil means that the connection only writes: what comes is thrown away, and silence is no
	// fault.
	Read func(c *Conn, data []byte) (taken int, end *Reason)
}

// framing is a Framing as the hub uses it.
type framing struct {
	Framing
	ping *frame // shared by all connections; nil if there is none
}

func newFramings(given map[Form]Framing) (all [MaxForms]framing) {
	for form := range all {
		f, ok := given[Form(form)]
		if !ok {
			f = WebSocket()
		}
		all[form].Framing = f
		if f.Ping != nil {
			all[form].ping = &frame{data: f.Ping, urgent: true}
		}
	}
	return all
}

func (c *Conn) framing() *framing { return &c.hub.framings[c.form] }

// messageRoom is kept free for what a framing adds to a message.
const messageRoom = 10

// frameMessage makes a text message ready for the sockets of a form. It refuses what no queue could
// hold.
func (h *Hub) frameMessage(f Form, payload []byte) ([]byte, error) {
	if len(payload)+messageRoom > h.opts.QueueBytes {
		return nil, ErrTooLarge
	}
	data := h.framings[f].Message(make([]byte, 0, len(payload)+messageRoom), payload)
	if len(data) > h.opts.QueueBytes {
		return nil, ErrTooLarge
	}
	return data, nil
}
