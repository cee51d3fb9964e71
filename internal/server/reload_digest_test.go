package server

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/server/config"
)

func sampleConfig() config.Config {
	return config.Config{
		BackendKeys: []config.Key{{Name: "shop", Key: "key-0123456789abcdef"}},
		Channels:    []config.Channel{{Pattern: "a", Guard: "public"}},
	}
}

func TestDigestCoversWhatNodesShare(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change  func(*config.Config)
		differs bool
	}{
		"guard":       {func(c *config.Config) { c.Channels[0].Guard = "authenticated" }, true},
		"removed key": {func(c *config.Config) { c.BackendKeys = nil }, true},
		"rotated key": {func(c *config.Config) { c.BackendKeys[0].Key = "key-fedcba9876543210" }, true},
		"app secret":  {func(c *config.Config) { c.App.Secret = "secret-0123456789" }, true},
		"anonymous":   {func(c *config.Config) { c.Auth.Anonymous = true }, true},
		"query":       {func(c *config.Config) { c.Queries = []declared.Query{{Name: "q"}} }, true},
		"name":        {func(c *config.Config) { c.Name = "b" }, false},
		"address":     {func(c *config.Config) { c.Cluster.Address = "http://b" }, false},
		"database":    {func(c *config.Config) { c.Database = "postgres://user:password@db/app" }, false},
		"log level":   {func(c *config.Config) { c.Log.Level = "debug" }, false},
	} {
		changed := sampleConfig()
		c.change(&changed)
		if differs := digestOf(changed) != digestOf(sampleConfig()); differs != c.differs {
			t.Errorf("%s: digests differ = %t, want %t", name, differs, c.differs)
		}
	}
}

// Somebody who knows all other settings cannot tell a secret from a wrong guess that fits too.
func TestDigestDoesNotIdentifyASecret(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for i := range 2000 {
		c := sampleConfig()
		c.BackendKeys[0].Key = config.Secret(fmt.Sprint("guess-", i))
		digest := digestOf(c)
		if seen[digest] {
			return
		}
		seen[digest] = true
	}
	t.Error("each of 2,000 secrets has its own digest")
}
