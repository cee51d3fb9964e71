package dev

import (
	"net"
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/server/configfile"
)

func TestDevListensOnTheLoopbackUnlessItIsOpened(t *testing.T) {
	t.Parallel()
	listeners, err := listenNear(Options{}.network().hosts, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range listeners {
		if !l.Addr().(*net.TCPAddr).IP.IsLoopback() {
			t.Errorf("without --lan it listens on %s, want a loopback address", l.Addr())
		}
		_ = l.Close()
	}
	if got := devHosts(true); !slices.Equal(got, []string{""}) {
		t.Errorf("devHosts(true) = %q, want only the wildcard", got)
	}
}

func TestDevWithATestLANHostStaysOnTheLoopback(t *testing.T) {
	t.Parallel()
	source := &configfile.Loader{Getenv: func(name string) string {
		return map[string]string{envTestLANHost: "phone.test"}[name]
	}}
	for lan, advertised := range map[bool]string{false: "", true: "phone.test"} {
		got := Options{Source: source, LAN: lan}.network()
		if !slices.Equal(got.hosts, devHosts(false)) || got.advertised != advertised {
			t.Errorf("--lan=%v: network = %+v, want the loopback, advertised as %q", lan, got, advertised)
		}
	}
}
