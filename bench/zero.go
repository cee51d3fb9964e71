package main

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

var zeroEnv = flag.String("zeroenv", "", "further settings of Zero, as NAME=VALUE,NAME=VALUE")

const zeroAddr = "127.0.0.1:18090"

// loopbackOnly is preloaded into Zero, which has no setting for the address that it listens on.
const loopbackOnly = `const { Server } = require('node:net')
const listen = Server.prototype.listen
Server.prototype.listen = function (first, ...rest) {
  if (typeof first === 'number') return listen.call(this, first, '127.0.0.1', ...rest.filter((a) => typeof a !== 'string'))
  return listen.call(this, first?.port === undefined ? first : { ...first, host: '127.0.0.1' }, ...rest)
}`

// zeroSchema is a client's schema, by table.
type zeroSchema map[string]struct{ key, numbers, strings, booleans []string }

var zeroBoardTables = zeroSchema{
	"issue": {
		key:     []string{"id"},
		numbers: []string{"id", "project_id", "points", "assignee_id", "creator_id", "stamp"},
		strings: []string{"title", "body", "state"},
	},
	"person":      {key: []string{"id"}, numbers: []string{"id"}, strings: []string{"name"}},
	"label":       {key: []string{"id"}, numbers: []string{"id"}, strings: []string{"name"}},
	"comment":     {key: []string{"id"}, numbers: []string{"id", "issue_id"}, strings: []string{"body"}},
	"member":      {key: []string{"person_id", "project_id"}, numbers: []string{"person_id", "project_id"}},
	"issue_label": {key: []string{"issue_id", "label_id"}, numbers: []string{"issue_id", "label_id"}},
}

func (s zeroSchema) encode() []byte {
	tables := record{}
	for name, t := range s {
		columns := record{}
		for kind, names := range map[string][]string{"number": t.numbers, "string": t.strings, "boolean": t.booleans} {
			for _, column := range names {
				columns[column] = record{"type": kind}
			}
		}
		tables[name] = record{"primaryKey": t.key, "columns": columns}
	}
	schema, _ := json.Marshal(record{"tables": tables}) // maps of strings always encode
	return schema
}

// startZero starts zero-cache with an empty environment and without telemetry.
func startZero(ctx context.Context, databaseURL string, queries zeroQuery, settings []string) (*syncServer, error) {
	dir, err := os.MkdirTemp("", "bench-zero-")
	if err != nil {
		return nil, err
	}
	api := httptest.NewServer(queries)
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
	cmd.Env = append(cmd.Env, settings...)
	cmd.Env = append(cmd.Env, strings.FieldsFunc(*zeroEnv, func(r rune) bool { return r == ',' })...)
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

// zeroProtocol is version 57 of Zero's protocol. A single subscription is to the board.
type zeroProtocol struct{}

func (zeroProtocol) connect(addr string, s subscription) (url string, subprotocols, say []string) {
	hash := fmt.Sprintf("%s-%d-%d", s.query, s.project, s.user)
	return zeroConnect(addr, zeroBoardTables, zeroPut(hash, s.query, s.project, s.user))
}

// zeroConnect returns where a new client connects, and the frame that asks for its first queries.
func zeroConnect(addr string, schema zeroSchema, puts ...string) (url string, subprotocols, say []string) {
	url = fmt.Sprintf("ws://%s/sync/v57/connect?clientID=c%[2]x&clientGroupID=g%[2]x&baseCookie=&ts=1&lmid=0&wsid=w%[2]x", addr, rand.Uint64())
	const noCredentials = "e30%3D" // "{}" in base64
	first := fmt.Sprintf(`["initConnection",{"clientSchema":%s,"desiredQueriesPatch":[%s]}]`, schema.encode(), strings.Join(puts, ","))
	return url, []string{noCredentials}, []string{first}
}

// zeroPut returns the operation that asks for a query.
func zeroPut(hash, name string, input, user int) string {
	return fmt.Sprintf(`{"op":"put","hash":%q,"name":%q,"args":[%d,%d],"ttl":0}`, hash, name, input, user)
}

func (zeroProtocol) heartbeat() string { return `["ping",{}]` }

func (zeroProtocol) completes(frame []byte) bool {
	return bytes.Contains(frame, []byte(`"gotQueriesPatch"`))
}

// result joins the rows that Zero has synced, as its client does.
func (zeroProtocol) result(s subscription, frames [][]byte) ([]record, error) {
	rows, err := zeroBoardTables.synced(frames)
	return rows.board(s.project), err
}

// synced returns the rows that a client has after these frames.
func (s zeroSchema) synced(frames [][]byte) (tableRows, error) {
	type rowKey struct{ table, key string }
	keyOf := func(table string, r record) rowKey {
		k := rowKey{table: table}
		columns := s[table].key
		if strings.HasPrefix(table, "aggregate:") { // Only the board has a count.
			k.table = commentCounts
			columns = []string{"issue_id"}
		}
		for _, column := range columns {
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
	return rows, nil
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

// zeroQuery returns the syntax tree of a user's query. It is the application's endpoint, which
// defines queries for Zero.
type zeroQuery func(name string, input, user int) string

func (define zeroQuery) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var asked []struct {
		ID, Name string
		Args     [2]int
	}
	if err := json.NewDecoder(r.Body).Decode(&[]any{new(string), &asked}); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	var queries []string
	for _, q := range asked {
		queries = append(queries, fmt.Sprintf(`{"id":%q,"name":%q,"ast":%s}`, q.ID, q.Name, define(q.Name, q.Args[0], q.Args[1])))
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = fmt.Fprintf(w, `["transformed",[%s]]`, strings.Join(queries, ","))
}

// zeroBoardQuery defines the board. The three access rules come down to one test of membership.
func zeroBoardQuery(_ string, project, user int) string {
	membership := zeroRelated("members", "project_id", "member", "project_id", `,"where":`+zeroEquals("person_id", user))
	where := zeroJoin("and", zeroEquals("project_id", project), zeroExists(membership))
	include := strings.Join([]string{
		zeroRelated("assignee", "assignee_id", "person", "id", ""),
		zeroRelated("creator", "creator_id", "person", "id", ""),
		zeroRelated("labels", "id", "issue_label", "issue_id", `,"related":[`+zeroRelated("label", "label_id", "label", "id", "")+"]"),
		zeroCount(zeroRelated("comments", "id", "comment", "issue_id", "")),
	}, ",")
	return fmt.Sprintf(`{"table":"issue","where":%s,"orderBy":[["id","desc"]],"related":[%s],"limit":%d}`, where, include, boardLimit)
}

// zeroEquals compares a column with a number, a boolean or JSON text.
func zeroEquals(column string, value any) string {
	return fmt.Sprintf(`{"type":"simple","left":{"type":"column","name":%q},"op":"=","right":{"type":"literal","value":%v}}`, column, value)
}

// zeroJoin joins conditions with "and" or "or".
func zeroJoin(operator string, conditions ...string) string {
	return fmt.Sprintf(`{"type":%q,"conditions":[%s]}`, operator, strings.Join(conditions, ","))
}

func zeroExists(related string) string {
	return `{"type":"correlatedSubquery","op":"EXISTS","related":` + related + "}"
}

// zeroRelated returns a subquery. More has its further members, each after a comma.
func zeroRelated(alias, parentField, table, childField, more string) string {
	return fmt.Sprintf(`{"correlation":{"parentField":[%q],"childField":[%q]},"subquery":{"table":%q,"alias":%q%s}}`, parentField, childField, table, alias, more)
}

// zeroCount makes a subquery yield the number of its rows.
func zeroCount(related string) string {
	return `{"aggregate":{"fn":"count"},` + strings.TrimPrefix(related, "{")
}

func zeroText(column, value string) string { return zeroEquals(column, strconv.Quote(value)) }

func zeroIsNull(column string) string {
	return fmt.Sprintf(`{"type":"simple","left":{"type":"column","name":%q},"op":"IS","right":{"type":"literal","value":null}}`, column)
}

// zeroWhere, zeroInclude and zeroNewest return members of a query, each after a comma.
func zeroWhere(condition string) string { return `,"where":` + condition }

func zeroInclude(related ...string) string { return `,"related":[` + strings.Join(related, ",") + "]" }

func zeroNewest(limit int, columns ...string) string {
	var order []string
	for _, column := range columns {
		order = append(order, fmt.Sprintf(`[%q,"desc"]`, column))
	}
	return fmt.Sprintf(`,"orderBy":[%s],"limit":%d`, strings.Join(order, ","), limit)
}
