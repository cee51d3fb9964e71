package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/tidewire/tidewire/internal/live"
)

// explainCmd is `tidewire explain`.
type explainCmd struct {
	remote

	Name  string `arg:"" help:"The live query, or what --of says."`
	Row   string `arg:"" optional:"" help:"For a live query, the row's primary key; a JSON array if it has several columns."`
	Of    string `help:"What has the name: query, or a channel, object, stream or document with a row guard." default:"query" placeholder:"KIND"`
	Write bool   `help:"Explain the write condition of the row guard."`
	Actor string `help:"The actor's id, or a JSON object with its id and claims, as handlers get it (default: anonymous)." placeholder:"ACTOR"`
	Input string `help:"The parameters of the query, as a JSON object." placeholder:"JSON"`
	Key   string `help:"A backend key. Set TIDEWIRE_KEY to keep it out of the process list." placeholder:"KEY"`
}

var verdicts = map[live.Reason]string{
	live.NoRow:     "there is no row with this key",
	live.Computed:  "no row of the result has this key",
	live.Predicate: "a condition excludes the row",
	live.Denied:    "the policy hides the row",
	live.Undecided: "the policy failed: ",
	live.Beyond:    "the row matches, but is beyond the limit",
	live.Underway:  "the row matches, and the result has not received it yet",
	"no write":     "the row guard has no write condition, so only backends may write",
}

// Run prints the verdict, and the tests that led to it.
func (c *explainCmd) Run(ctx context.Context, p *program) error {
	if ofQuery := c.Of == "query"; ofQuery == (c.Row == "") {
		return &usageError{errors.New(`expected "<row>" after a live query, and none with --of, where the name has the key`)}
	}
	if err := c.resolveWithKey(p, &c.Key); err != nil {
		return err
	}
	if c.Key == "" {
		return &usageError{errors.New("explain needs a backend key: set TIDEWIRE_KEY, and name the user with --actor")}
	}
	actor := []byte(strings.TrimSpace(c.Actor))
	if len(actor) > 0 && actor[0] != '{' {
		actor, _ = json.Marshal(map[string]string{"id": c.Actor}) // strings always encode
	}
	x, err := c.ask(ctx, string(actor))
	if err != nil {
		return err
	}
	lines := []string{c.verdict(x)}
	for _, step := range x.Steps {
		lines = append(lines, map[bool]string{true: "pass  ", false: "FAIL  "}[step.Holds]+strings.Repeat("  ", step.Depth)+step.Text)
	}
	if x.Guard != "" {
		lines = append(lines, "FAIL  "+x.Guard)
	}
	for _, cost := range x.Costs {
		lines = append(lines, "cost  "+cost)
	}
	_, err = fmt.Fprintln(p.stdout, strings.Join(lines, "\n"))
	return err
}

func (c *explainCmd) ask(ctx context.Context, actor string) (x live.Explanation, err error) {
	if c.Of == "query" {
		params := url.Values{"row": {c.Row}, "input": {c.Input}, "actor": {actor}}
		err = c.getQuery(ctx, c.Key, url.PathEscape(c.Name)+"/explain", params, &x)
		return x, err
	}
	params := url.Values{"actor": {actor}}
	if c.Write {
		params.Set("action", "publish")
	}
	err = c.getJSON(ctx, c.Key, "row-guards/"+url.PathEscape(c.Of)+"/"+url.PathEscape(c.Name), params, &x)
	return x, err
}

func (c *explainCmd) verdict(x live.Explanation) string {
	why := cmp.Or(verdicts[x.Reason], string(x.Reason)) + x.Error
	switch {
	case c.Of != "query" && x.Reason == live.Shown:
		return "allowed by the row guard"
	case c.Of != "query":
		return "rejected: " + why
	case x.Reason == live.Shown && x.Guard != "":
		return "not shown: the rules allow the row, but the actor cannot subscribe"
	case x.Reason == live.Shown:
		return fmt.Sprint("shown as row ", x.Index+1)
	}
	return "not shown: " + why
}
