// Package forwarded finds the address of a client behind trusted reverse proxies.
package forwarded

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Client returns the client's address in the form of [http.Request.RemoteAddr]. It reads
// X-Forwarded-For from the right and stops at the first address that is not trusted, because the
// client controls everything before it.
func Client(r *http.Request, trusted []netip.Prefix) string {
	client := r.RemoteAddr
	if len(trusted) == 0 || !contains(trusted, parse(client)) {
		return client
	}
	for _, hop := range slices.Backward(strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")) {
		ip := parse(strings.TrimSpace(hop))
		if !ip.IsValid() {
			break
		}
		if client = netip.AddrPortFrom(ip, 0).String(); !contains(trusted, ip) {
			break
		}
	}
	return client
}

func contains(networks []netip.Prefix, ip netip.Addr) bool {
	return slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// parse reads an address with or without a port. Anything else gives the zero address.
func parse(text string) netip.Addr {
	ip, _ := netip.ParseAddr(strings.Trim(text, "[]"))
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		ip = withPort.Addr()
	}
	return ip.Unmap().WithZone("")
}

// Networks parses IP addresses and CIDR ranges.
func Networks(list []string) (networks []netip.Prefix, err error) {
	for _, text := range list {
		network, _ := netip.ParsePrefix(text)
		if ip, err := netip.ParseAddr(text); err == nil {
			network = netip.PrefixFrom(ip.Unmap(), ip.Unmap().BitLen())
		}
		if !network.IsValid() {
			return nil, fmt.Errorf("%q is not an IP address or a range such as 10.0.0.0/8", text)
		}
		networks = append(networks, network)
	}
	return networks, nil
}
