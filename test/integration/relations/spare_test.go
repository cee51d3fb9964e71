package relations_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/live/query"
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
