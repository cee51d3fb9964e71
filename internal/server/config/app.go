package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/node/declared"
)

// Authenticates reports whether the backend decides who connects.
func (a appConfig) Authenticates() bool { return slices.Contains(a.Ask, "connect") }

var (
	headerName     = regexp.MustCompile(`^[\w-]+$`)
	reservedHeader = regexp.MustCompile(`(?i)^(host|connection|upgrade|transfer-encoding|accept(-encoding)?|(content|webhook)-.*)$`)
)

// AsksApp reports whether the backend makes any decision, as opposed to only running mutations.
func (c *Config) AsksApp() bool {
	byApp := func(value string) bool { return strings.TrimSpace(value) == declared.ByApp }
	return c.App.Authenticates() ||
		slices.ContainsFunc(c.Channels, func(ch Channel) bool { return byApp(ch.Guard) || byApp(ch.Publish) || byApp(ch.State) }) ||
		slices.ContainsFunc(c.Objects, func(o Object) bool { return byApp(o.Guard) }) ||
		slices.ContainsFunc(c.DurableStreams, func(s DurableStream) bool { return byApp(s.Guard) }) ||
		slices.ContainsFunc(c.Documents, func(d Document) bool { return byApp(d.Guard) || byApp(d.Seed) }) ||
		slices.ContainsFunc(c.Queries, func(q declared.Query) bool { return byApp(q.Guard) }) ||
		slices.ContainsFunc(c.Mutations, func(m declared.Mutation) bool { return byApp(m.Guard) })
}

// HasCommitted reports whether any mutation has the webhook committed.
func (c *Config) HasCommitted() bool {
	return slices.ContainsFunc(c.Mutations, func(m declared.Mutation) bool { return len(m.Webhooks) > 0 })
}

// HasWebhooks reports whether any webhook is declared.
func (c *Config) HasWebhooks() bool {
	return len(c.App.Webhooks) > 0 || c.HasCommitted() ||
		slices.ContainsFunc(c.DurableStreams, func(s DurableStream) bool { return len(s.Webhooks) > 0 }) ||
		slices.ContainsFunc(c.Documents, func(d Document) bool { return len(d.Webhooks) > 0 }) ||
		slices.ContainsFunc(c.Channels, func(ch Channel) bool { return len(ch.Webhooks) > 0 })
}

func (c *Config) checkApp() error {
	for _, ask := range c.App.Ask {
		if ask != "connect" {
			return Errorf("app.ask has %q, want connect; for other decisions write guard: app or publish: app", ask)
		}
	}
	for _, name := range c.App.Headers {
		if !headerName.MatchString(name) || reservedHeader.MatchString(name) {
			return Errorf("app.headers: %q cannot be forwarded", name)
		}
	}
	uses := map[string]string{}
	if c.App.Authenticates() {
		if slices.Contains(c.AllowedOrigins, "*") || slices.Contains(c.AllowedOrigins, "null") {
			return Errorf("allowed_origins has * or null, so with app.ask any site could act with a user's cookie; list the origins")
		}
		uses["app.ask"] = declared.ByApp
	}
	if len(c.App.Webhooks) > 0 {
		uses["app.webhooks"] = declared.ByApp
	}
	for i, s := range c.DurableStreams {
		if len(s.Webhooks) > 0 {
			uses[fmt.Sprintf("durable_streams[%d].webhooks", i)] = declared.ByApp
		}
	}
	for i, ch := range c.Channels {
		if len(ch.Webhooks) > 0 {
			uses[fmt.Sprintf("channels[%d].webhooks", i)] = declared.ByApp
		}
		for key, value := range map[string]string{"guard": ch.Guard, "publish": ch.Publish, "state": ch.State} {
			if key != "guard" && value != "" && value != declared.ByApp {
				return Errorf("channels[%d].%s is %q, want app", i, key, value)
			}
			uses[fmt.Sprintf("channels[%d].%s", i, key)] = value
		}
	}
	for i, o := range c.Objects {
		uses[fmt.Sprintf("objects[%d].guard", i)] = o.Guard
	}
	for i, d := range c.Documents {
		uses[fmt.Sprintf("documents[%d].guard", i)] = d.Guard
		uses[fmt.Sprintf("documents[%d].seed", i)] = d.Seed
		if len(d.Webhooks) > 0 {
			uses[fmt.Sprintf("documents[%d].webhooks", i)] = declared.ByApp
		}
	}
	for i, s := range c.DurableStreams {
		uses[fmt.Sprintf("durable_streams[%d].guard", i)] = s.Guard
	}
	for i, q := range c.Queries {
		uses[fmt.Sprintf("queries[%d].guard", i)] = q.Guard
	}
	for i, m := range c.Mutations {
		uses[fmt.Sprintf("mutations[%d].guard", i)] = m.Guard
		if len(m.Webhooks) > 0 {
			uses[fmt.Sprintf("mutations[%d].webhooks", i)] = declared.ByApp
		}
	}
	for _, key := range slices.Sorted(maps.Keys(uses)) {
		if strings.TrimSpace(uses[key]) == declared.ByApp && (c.App.URL == "" || c.App.Secret == "") {
			return Errorf("%s needs app.url, and app.secret or app.secret_env", key)
		}
	}
	return nil
}
