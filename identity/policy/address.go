package policy

import (
	"net/netip"
	"slices"
)

const keySourceIP = "aws:sourceip"

// UnknownAddress is the value of aws:SourceIp for a client whose address cannot be determined.
// Omitting the key instead would let the client escape a Deny with IpAddress, and satisfy an Allow
// with NotIpAddress.
//
// Every condition or resource that reads an unknown address, with any operator or as a variable,
// matches in a Deny and does not match in an Allow. Any other value that is not an address is
// treated the same way.
const UnknownAddress = "unknown"

// readsUnknownAddress reports whether keys includes aws:SourceIp and its value is not an address.
func (e *env) readsUnknownAddress(keys []string) bool {
	return slices.Contains(keys, keySourceIP) && slices.ContainsFunc(e.Keys[keySourceIP], func(v string) bool {
		_, err := netip.ParseAddr(v)
		return err != nil
	})
}
