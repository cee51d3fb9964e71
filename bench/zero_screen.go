package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

// zeroScreen is a client of Zero with several queries.
type zeroScreen struct {
	app    application
	user   int
	first  string // the frame that asks for the first views
	frames [][]byte
	poke   []byte // the chunks of the poke that has not ended
}

func (zeroProtocol) newScreen(app application, user int) screenProtocol {
	return &zeroScreen{app: app, user: user}
}

func (z *zeroScreen) connect(addr string, views []view) (url string, subprotocols, say []string) {
	var puts []string
	for _, v := range views {
		puts = append(puts, zeroPut(v.id, v.query, v.input, z.user))
	}
	url, subprotocols, say = zeroConnect(addr, z.app.zeroTables, puts...)
	// Zero passes a new socket between its processes, so its client waits for "connected".
	z.first = say[0]
	return url, subprotocols, nil
}

// change returns one frame, because Zero's client sends the changes of one render together.
func (z *zeroScreen) change(ended, opened []view) []string {
	var patch []string
	for _, v := range ended {
		patch = append(patch, fmt.Sprintf(`{"op":"del","hash":%q}`, v.id))
	}
	for _, v := range opened {
		patch = append(patch, zeroPut(v.id, v.query, v.input, z.user))
	}
	if len(patch) == 0 {
		return nil
	}
	return []string{`["changeDesiredQueries",{"desiredQueriesPatch":[` + strings.Join(patch, ",") + "]}]"}
}

func (z *zeroScreen) receive(frame []byte) (update, error) {
	z.frames = append(z.frames, frame)
	if chunk, ok := bytes.CutPrefix(frame, []byte{0}); ok {
		z.poke = append(z.poke, chunk...)
		return update{}, nil
	}
	if bytes.HasPrefix(frame, []byte(`["error"`)) || bytes.HasPrefix(frame, []byte(`["transformError"`)) {
		return update{}, fmt.Errorf("the server sent %.300s", frame)
	}
	if bytes.HasPrefix(frame, []byte(`["connected"`)) {
		return update{reply: z.first}, nil
	}
	if !bytes.HasPrefix(frame, []byte(`["pokeEnd"`)) {
		return update{}, nil
	}
	u := update{text: z.poke}
	z.poke = nil
	if bytes.Contains(frame, []byte(`"cancel":true`)) {
		return update{}, nil
	}
	if !bytes.Contains(u.text, []byte(`"gotQueriesPatch"`)) {
		return u, nil
	}
	var parts []struct{ GotQueriesPatch []struct{ Op, Hash string } }
	if err := json.Unmarshal(u.text, &parts); err != nil {
		return update{}, err
	}
	for _, part := range parts {
		for _, got := range part.GotQueriesPatch {
			if got.Op == "put" {
				u.opened = append(u.opened, got.Hash)
			}
		}
	}
	return u, nil
}

// rows joins the rows that Zero has synced, as its client does.
func (z *zeroScreen) rows(views []view) ([][]record, error) {
	synced, err := z.app.zeroTables.synced(z.frames)
	if err != nil {
		return nil, err
	}
	var all [][]record
	for _, v := range views {
		all = append(all, z.app.zeroRows(synced, v, z.user))
	}
	return all, nil
}
