// Package loopback identifies loopback addresses, whose traffic never leaves the machine.
package loopback

import (
	"net/netip"
	"strings"
)

// IsHost reports whether host is "localhost" or a loopback IP address.
func IsHost(host string) bool {
	a, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return strings.EqualFold(host, "localhost") || err == nil && a.Unmap().IsLoopback()
}

// IsPeer reports whether a remote address of the form HOST:PORT is a loopback address.
func IsPeer(address string) bool {
	a, err := netip.ParseAddrPort(address)
	return err == nil && a.Addr().Unmap().IsLoopback()
}
