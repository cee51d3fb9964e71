package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/gorilla/websocket"

	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
)

// The types of the messages of Hocuspocus, with their steps.
const (
	yjsVector     = "\x00\x00"
	yjsDifference = "\x00\x01"
	yjsToken      = "\x02\x00"
	yjsDenied     = "\x02\x01"
	yjsGranted    = "\x02\x02"
	yjsNotice     = "\x05"
)

// document is the Yjs document of a page on a screen. It has a socket of its own, because the
// TypeScript client closes that socket with its last document. Nobody types in it.
type document struct {
	user, page int
	close      context.CancelFunc

	// The reader sets these before it marks the document as opened.
	scope   string // "readonly" or "read-write"
	content []byte // one update
}

// errTryAgain means that an overloaded server has ended a document, and asks to open it again.
var errTryAgain = errors.New("try again")

// openDocument begins to open a document, which stays open until it is closed or ctx ends. Like the
// TypeScript client, it tries again if the server asks for that. Any other end fails the screens.
func (s *screens) openDocument(ctx context.Context, user, page int) *document {
	ctx, cancel := context.WithCancel(ctx)
	d := &document{user: user, page: page, close: cancel}
	opened := s.all[user].awaitDocument(page)
	s.readers.Go(func() {
		err := d.read(ctx, s.server.addr, opened)
		for errors.Is(err, errTryAgain) || websocket.IsCloseError(err, websocket.CloseTryAgainLater) {
			s.reopened.Add(1)
			earlier := opened
			opened = s.all[user].awaitDocument(page)
			earlier()
			time.Sleep(time.Second)
			err = d.read(ctx, s.server.addr, opened)
		}
		if ctx.Err() == nil {
			s.fail(fmt.Errorf("user %d: the document of page %d: %w", user, page, err))
		}
		opened()
	})
	return d
}

// awaitDocument counts a document as a view that is opening, until the first call of opened.
func (c *screen) awaitDocument(page int) (opened func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.newViewLocked("document", page)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.markOpenedLocked(v.id, time.Now())
	}
}

// read syncs as a client without a stored copy does, and then reads until the socket ends.
func (d *document) read(ctx context.Context, addr string, opened func()) error {
	conn, _, err := new(websocket.Dialer).DialContext(ctx, "ws://"+addr+"/v1/hocuspocus?lineage&notices", nil)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	address := string(yupdate.AppendBytes(nil, fmt.Sprint("page.", d.page)))
	send := func(kind, data string) error {
		return conn.WriteMessage(websocket.BinaryMessage, yupdate.AppendBytes([]byte(address+kind), data))
	}
	const emptyVector, emptyUpdate = "\x00", "\x00\x00"
	err = errors.Join(send(yjsToken, tokenOf(d.user)), send(yjsVector, emptyVector))
	for err == nil {
		var message []byte
		_, message, err = conn.ReadMessage()
		message = bytes.TrimPrefix(message, []byte(address))
		if notice, ok := bytes.CutPrefix(message, []byte(yjsNotice)); ok {
			err = noticeError(yupdate.NewReader(notice).Bytes())
			continue
		}
		if len(message) < len(yjsVector) {
			continue
		}
		kind, rest := string(message[:len(yjsVector)]), yupdate.NewReader(message[len(yjsVector):])
		switch kind {
		case yjsDenied:
			err = fmt.Errorf("the server denied it: %s", rest.Text())
		case yjsGranted:
			d.scope = string(rest.Text())
		case yjsVector:
			err = send(yjsDifference, emptyUpdate)
		case yjsDifference:
			d.content = rest.Bytes()
			opened()
		}
	}
	return err
}

// noticeError returns an error if a notice ends the document.
func noticeError(text []byte) error {
	var notice struct {
		Type string
		Code int
	}
	switch err := json.Unmarshal(text, &notice); {
	case err != nil || notice.Type != "closed":
		return err
	case notice.Code == websocket.CloseTryAgainLater:
		return errTryAgain
	default:
		return fmt.Errorf("the server sent %s", text)
	}
}

// verify fails unless an opened document has the database's content and the user's permission.
func (d *document) verify(ctx context.Context, db store, p permission) error {
	if writes := d.scope == "read-write"; writes != (p == mayEdit) {
		return fmt.Errorf("the document of page %d is %s, unlike the user's permission", d.page, d.scope)
	}
	rows, err := db.query(ctx, fmt.Sprintf(`SELECT data FROM page_updates WHERE page = '%d'`, d.page))
	if err != nil {
		return err
	}
	stored := []byte{0, 0} // A new page has no row, and any other has one.
	for _, row := range rows {
		stored, err = base64.StdEncoding.DecodeString(row["data"].(string))
	}
	if err == nil && !bytes.Equal(stored, d.content) {
		return fmt.Errorf("the document of page %d differs from the database", d.page)
	}
	return err
}
