package policy

import (
	"net/netip"
	"slices"
)

const keySourceIP = "aws:sourceip"

// UnknownAddress is the value of aws:SourceIp for a client whose address cannot be determined. If
// the key were omitted instead, the client would bypass Deny statements that use IpAddress, and
// would satisfy Allow statements that use NotIpAddress.
//
// A condition or resource that depends on an unknown address always matches in a Deny statement and
// never matches in an Allow statement. This holds for all operators and for policy variables. Any
// other value that is not an IP address is treated the same way.
const UnknownAddress = "unknown"

// readsUnknownAddress reports whether keys includes aws:SourceIp and the request's value for that
// key is not an IP address.
func (e *env) readsUnknownAddress(keys []string) bool {
	return slices.Contains(keys, keySourceIP) && slices.ContainsFunc(e.Keys[keySourceIP], func(v string) bool {
		_, err := netip.ParseAddr(v)
		return err != nil
	})
}
