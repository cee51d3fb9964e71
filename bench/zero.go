package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

const zeroAddr = "127.0.0.1:18090"

// loopbackOnly is preloaded into Zero, which has no setting for the address that it listens on.
const loopbackOnly = `const { Server } = require('node:net')
const listen = Server.prototype.listen
Server.prototype.listen = function (first, ...rest) {
  if (typeof first === 'number') return listen.call(this, first, '127.0.0.1', ...rest.filter((a) => typeof a !== 'string'))
  return listen.call(this, first?.port === undefined ? first : { ...first, host: '127.0.0.1' }, ...rest)
}`

// zeroTables is the client's schema. The first columns of a table are its key.
var zeroTables = map[string]struct {
	keyColumns       int
	numbers, strings []string
}{
	"issue":       {1, []string{"id", "project_id", "points", "assignee_id", "creator_id", "stamp"}, []string{"title", "body", "state"}},
	"person":      {1, []string{"id"}, []string{"name"}},
	"label":       {1, []string{"id"}, []string{"name"}},
	"comment":     {1, []string{"id", "issue_id"}, []string{"body"}},
	"member":      {2, []string{"person_id", "project_id"}, nil},
	"issue_label": {2, []string{"issue_id", "label_id"}, nil},
}

func zeroKey(table string) []string {
	t := zeroTables[table]
	return t.numbers[:t.keyColumns]
}

func zeroSchema() []byte {
	tables := record{}
	for name, t := range zeroTables {
		columns := record{}
		for _, column := range t.numbers {
			columns[column] = record{"type": "number"}
		}
		for _, column := range t.strings {
			columns[column] = record{"type": "string"}
		}
		tables[name] = record{"primaryKey": zeroKey(name), "columns": columns}
	}
	schema, _ := json.Marshal(record{"tables": tables}) // maps of strings always encode
	return schema
}

// startZero starts zero-cache with an empty environment and without telemetry.
func startZero(ctx context.Context, databaseURL string) (*syncServer, error) {
	dir, err := os.MkdirTemp("", "bench-zero-")
	if err != nil {
		return nil, err
	}
	api := httptest.NewServer(http.HandlerFunc(zeroQueries))
	cleanUp := func() {
		api.Close()
		_ = os.RemoveAll(dir)
	}
	if err := os.WriteFile(dir+"/loopback.cjs", []byte(loopbackOnly), 0o644); err != nil {
		cleanUp()
		return nil, err
	}
	cmd := exec.Command("node", filepath.Join(*zeroDir, "node_modules/@rocicorp/zero/out/zero/src/cli.js"))
	cmd.Stderr = os.Stderr
	cmd.Env = []string{
		"NODE_ENV=production", "NODE_OPTIONS=--require " + dir + "/loopback.cjs", "DO_NOT_TRACK=1", "ZERO_ENABLE_TELEMETRY=false",
		"ZERO_UPSTREAM_DB=" + databaseURL, "ZERO_REPLICA_FILE=" + dir + "/replica.db", "ZERO_PORT=18090", "ZERO_CHANGE_STREAMER_ADDRESS=127.0.0.1:18091",
		"ZERO_QUERY_URL=" + api.URL, "ZERO_MUTATE_URL=" + api.URL, "ZERO_ADMIN_PASSWORD=bench", "ZERO_LOG_LEVEL=error",
	}
	if err := cmd.Start(); err != nil {
		cleanUp()
		return nil, err
	}
	s := &syncServer{protocol: zeroProtocol{}, addr: zeroAddr, pid: cmd.Process.Pid, stop: func() {
		_ = cmd.Process.Signal(syscall.SIGQUIT) // which it passes on to its workers
		_ = cmd.Wait()
		cleanUp()
	}}
	return s, s.await(ctx, "/")
}

// zeroProtocol is version 53 of Zero's protocol. Its only query is the board.
type zeroProtocol struct{}

func (zeroProtocol) connect(addr string, s subscription) (url string, subprotocols, say []string) {
	url = fmt.Sprintf("ws://%s/sync/v53/connect?clientID=c%[2]x&clientGroupID=g%[2]x&baseCookie=&ts=1&lmid=0&wsid=w%[2]x", addr, rand.Uint64())
	const noCredentials = "e30%3D" // "{}" in base64
	return url, []string{noCredentials}, []string{fmt.Sprintf(
		`["initConnection",{"clientSchema":%s,"desiredQueriesPatch":[{"op":"put","hash":"%[2]s-%[3]d-%[4]d","name":%[2]q,"args":[%[3]d,%[4]d],"ttl":0}]}]`,
		zeroSchema(), s.query, s.project, s.user)}
}

func (zeroProtocol) heartbeat() string { return `["ping",{}]` }

func (zeroProtocol) completes(frame []byte) bool {
	return bytes.Contains(frame, []byte(`"gotQueriesPatch"`))
}

// result joins the rows that Zero has synced, as its client does.
func (zeroProtocol) result(s subscription, frames [][]byte) ([]record, error) {
	type rowKey struct{ table, key string }
	keyOf := func(table string, r record) rowKey {
		k := rowKey{table: table}
		for _, column := range zeroKey(table) {
			k.key += fmt.Sprint(r[column], " ")
		}
		return k
	}
	changes, err := zeroChanges(frames)
	if err != nil {
		return nil, err
	}
	synced := map[rowKey]record{}
	for _, change := range changes {
		switch change.Op {
		case "put":
			synced[keyOf(change.TableName, change.Value)] = change.Value
		case "del":
			delete(synced, keyOf(change.TableName, change.ID))
		default:
			return nil, fmt.Errorf("unknown operation %q in a poke", change.Op)
		}
	}
	rows := tableRows{}
	for k, r := range synced {
		rows[k.table] = append(rows[k.table], r)
	}
	return rows.board(s.project), nil
}

type zeroChange struct {
	Op, TableName string
	ID, Value     record
}

// zeroChanges returns the row changes of all completed pokes. A poke is a JSON array, split over
// binary frames that each start with a zero byte.
func zeroChanges(frames [][]byte) (changes []zeroChange, err error) {
	var poke []byte
	for _, frame := range frames {
		if chunk, ok := bytes.CutPrefix(frame, []byte{0}); ok {
			poke = append(poke, chunk...)
			continue
		}
		var kind string
		var end struct{ Cancel bool }
		if err := json.Unmarshal(frame, &[]any{&kind, &end}); err != nil {
			return nil, err
		}
		if kind != "pokeEnd" {
			continue
		}
		if len(poke) > 0 && !end.Cancel {
			var parts []struct{ RowsPatch []zeroChange }
			if err := json.Unmarshal(poke, &parts); err != nil {
				return nil, err
			}
			for _, part := range parts {
				changes = append(changes, part.RowsPatch...)
			}
		}
		poke = nil
	}
	return changes, nil
}

// zeroQueries is the application's endpoint, which defines the board for Zero. The three access
// rules come down to one test of membership. Zero has no counts, so it syncs the comments.
func zeroQueries(w http.ResponseWriter, r *http.Request) {
	var asked []struct {
		ID, Name string
		Args     [2]int
	}
	if err := json.NewDecoder(r.Body).Decode(&[]any{new(string), &asked}); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	equals := func(column string, value int) string {
		return fmt.Sprintf(`{"type":"simple","left":{"type":"column","name":%q},"op":"=","right":{"type":"literal","value":%d}}`, column, value)
	}
	related := func(alias, parentField, table, childField, more string) string {
		return fmt.Sprintf(`{"correlation":{"parentField":[%q],"childField":[%q]},"subquery":{"table":%q,"alias":%q%s}}`, parentField, childField, table, alias, more)
	}
	var queries []string
	for _, q := range asked {
		project, user := q.Args[0], q.Args[1]
		membership := related("members", "project_id", "member", "project_id", `,"where":`+equals("person_id", user))
		where := equals("project_id", project) + `,{"type":"correlatedSubquery","op":"EXISTS","related":` + membership + "}"
		include := strings.Join([]string{
			related("assignee", "assignee_id", "person", "id", ""),
			related("creator", "creator_id", "person", "id", ""),
			related("labels", "id", "issue_label", "issue_id", `,"related":[`+related("label", "label_id", "label", "id", "")+"]"),
			related("comments", "id", "comment", "issue_id", ""),
		}, ",")
		queries = append(queries, fmt.Sprintf(
			`{"id":%q,"name":%q,"ast":{"table":"issue","where":{"type":"and","conditions":[%s]},"orderBy":[["id","desc"]],"related":[%s],"limit":%d}}`,
			q.ID, q.Name, where, include, boardLimit))
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = fmt.Fprintf(w, `["transformed",[%s]]`, strings.Join(queries, ","))
}
