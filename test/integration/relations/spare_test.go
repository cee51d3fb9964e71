package relations_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func startWithLimits(t *testing.T, limits tidewire.Limits) *app.Server {
	db := app.NewDatabase(t, app.SQLite)
	db.Exec("CREATE TABLE sale (id integer PRIMARY KEY, n integer); INSERT INTO sale VALUES (1, 100)")
	options := tidewire.Options{
		Database: db.Open(app.OpenOptions{}), Limits: limits, Tenant: func(tidewire.Actor) string { return "all" },
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			return &tidewire.Grant{Actor: tidewire.Actor{ID: r.Header.Get("User")}}, nil
		},
	}
	total := query.Definition{Name: "total", From: "sale", Where: "n > $least", Values: map[string]string{"n": "sum(n)"}}
	return app.Start(t, options, func(node *tidewire.Node) error {
		check(t, node.Channel("news", tidewire.ChannelOptions{Guard: tidewire.Public}))
		return node.Query(tidewire.Query{Definition: total, Guard: tidewire.Public})
	})
}

func (p *rawPage) askForTotal(least int, spare bool) {
	p.send(`{"type":"subscribe","sid":"%d","query":"total","input":{"least":%[1]d},"spare":%t}`, least, spare)
}

func (p *rawPage) markSpare(sid int, spare bool) {
	p.send(`{"type":"spare","sid":"%d","spare":%t}`, sid, spare)
	p.sync()
}

func TestSpareSubscriptionsGiveWayAtEveryLimit(t *testing.T) {
	t.Parallel()
	for name, limits := range map[string]tidewire.Limits{
		"results": {LiveQueries: 1}, "memory": {RelatedBytes: 1}, "tenant": {SubscriptionsPerTenant: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startWithLimits(t, limits)
			ann, bob := openRawPage(t, s.URL, "ann"), openRawPage(t, s.URL, "bob")
			ann.askForTotal(1, true)
			ann.want("subscribed", "snapshot")
			bob.askForTotal(2, true)
			bob.want("refused")
			ann.markSpare(1, false)
			bob.askForTotal(2, false)
			bob.want("refused")

			ann.markSpare(1, true)
			bob.askForTotal(2, false)
			bob.want("subscribed", "snapshot")
			if f := ann.want("unsubscribed")[0]; f.SID != "1" || f.Code != "SUBSCRIPTION_LIMIT" || !f.Spare {
				t.Errorf("%+v", f)
			}
			ann.markSpare(1, false) // This frame has crossed the last one.
		})
	}
}

func TestTheOldestSpareSubscriptionOfAConnectionGivesWay(t *testing.T) {
	t.Parallel()
	p := openRawPage(t, startWithLimits(t, tidewire.Limits{LiveQueriesPerConnection: 2}).URL, "ann")
	for least := range 2 {
		p.askForTotal(least, false)
		p.want("subscribed", "snapshot")
	}
	p.markSpare(1, true)
	p.markSpare(0, true)
	p.askForTotal(2, false)
	sids := map[string]string{}
	for _, f := range p.want(anyFrame, anyFrame, anyFrame) {
		sids[f.Type] = f.SID
	}
	if sids["unsubscribed"] != "1" || sids["subscribed"] != "2" {
		t.Errorf("%v", sids)
	}
}

func TestASpareSubscriptionGivesWayToTheSameQuery(t *testing.T) {
	t.Parallel()
	p := openRawPage(t, startWithLimits(t, tidewire.Limits{}).URL, "ann")
	p.askForTotal(1, true)
	p.want("subscribed", "snapshot")
	p.send(`{"type":"subscribe","sid":"again","query":"total","input":{"least":"%d"}}`, 1) // another spelling
	sids := map[string]string{}
	for _, f := range p.want(anyFrame, anyFrame, anyFrame) {
		sids[f.Type] = f.SID
	}
	if sids["unsubscribed"] != "1" || sids["subscribed"] != "again" {
		t.Errorf("%v", sids)
	}
}

func TestNoOpeningIsRefusedWhileASpareSubscriptionExists(t *testing.T) {
	t.Parallel()
	const most = 20
	s := startWithLimits(t, tidewire.Limits{LiveQueries: most})
	var newcomers []*rawPage
	for i := range most {
		p := openRawPage(t, s.URL, fmt.Sprint("keeper", i))
		p.askForTotal(i, true)
		p.want("subscribed", "snapshot")
		newcomers = append(newcomers, openRawPage(t, s.URL, fmt.Sprint("newcomer", i)))
	}
	for i, p := range newcomers {
		p.askForTotal(most+i, false)
	}
	for _, p := range newcomers {
		p.want("subscribed", "snapshot")
	}
}

func TestASpareSubscriptionCausesNoRefusalAtAnyLimit(t *testing.T) {
	t.Parallel()
	const forQuery = `{"type":"subscribe","sid":"new","query":"total","input":{"least":2}}`
	const forChannel = `{"type":"subscribe","sid":"new","channel":"news"}`
	for name, c := range map[string]struct {
		limits   tidewire.Limits
		request  string
		givesWay bool // Otherwise it does not count towards the limit.
	}{
		"channels, for a channel":  {tidewire.Limits{Channels: 1}, forChannel, false},
		"channels, for a query":    {tidewire.Limits{Channels: 1}, forQuery, false},
		"channels of a connection": {tidewire.Limits{ChannelsPerConnection: 1}, forChannel, false},
		"tenant, for a channel":    {tidewire.Limits{SubscriptionsPerTenant: 1}, forChannel, true},
		"tenant, for a query":      {tidewire.Limits{SubscriptionsPerTenant: 1}, forQuery, true},
		"queries of a connection":  {tidewire.Limits{LiveQueriesPerConnection: 1}, forQuery, true},
		"queries of the node":      {tidewire.Limits{LiveQueries: 1}, forQuery, true},
		"a client's share of them": {tidewire.Limits{LiveQueries: 2}, forQuery, true},
		"related bytes":            {tidewire.Limits{RelatedBytes: 1}, forQuery, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := openRawPage(t, startWithLimits(t, c.limits).URL, "ann")
			p.askForTotal(1, true)
			p.want("subscribed", "snapshot")
			p.send("%s", c.request)
			want := []string{"subscribed"}
			if c.request == forQuery {
				want = append(want, "snapshot")
			}
			if c.givesWay {
				want = append(want, "unsubscribed")
			}
			for range want {
				if f := p.want(anyFrame)[0]; !slices.Contains(want, f.Type) {
					t.Fatalf("%+v, want %q in any order", f, want)
				}
			}
			p.sync()
		})
	}
}

func TestALargeSpareResultGivesWay(t *testing.T) {
	testenv.Heavy(t)
	const subscribe = `{"type":"subscribe","sid":"1","query":"files","input":{"folder":%d},"spare":%t}`
	const fill = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 170)
		INSERT INTO file (folder, body) SELECT %d, hex(zeroblob(51200)) FROM n`
	db := app.NewDatabase(t, app.SQLite)
	db.Exec("CREATE TABLE file (id integer PRIMARY KEY, folder integer, body text)")
	db.Exec(fmt.Sprintf(fill, 1))
	db.Exec(fmt.Sprintf(fill, 2))
	// The node has room for one full folder, whose bodies it keeps without sending them.
	options := tidewire.Options{Database: db.Open(app.OpenOptions{}), Limits: tidewire.Limits{ResultBytes: 8 << 20, TotalResultBytes: 8 << 20}}
	files := query.Definition{Name: "files", From: "file", Columns: keyOnly, Where: "folder = $folder AND body <> ''"}
	s := app.Start(t, options, func(node *tidewire.Node) error {
		return node.Query(tidewire.Query{Definition: files, Guard: tidewire.Public})
	})
	open := func(folder int, spare bool) *rawPage {
		p := openRawPage(t, s.URL, "")
		p.send(subscribe, folder, spare)
		p.want("subscribed", "snapshot")
		return p
	}
	kept, opened := open(1, true), open(2, false)
	kept.want("unsubscribed")

	opened.markSpare(1, true)
	growing := open(3, false)
	db.Exec(fmt.Sprintf(fill, 3))
	for f := (pageFrame{}); f.Type != "subscribed"; {
		f = growing.want(anyFrame)[0]
		if f.Code != "" {
			t.Fatalf("a result that has grown got %+v", f)
		}
	}
	growing.want("snapshot")
	opened.want("unsubscribed")
}
