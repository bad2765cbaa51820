package servercmd

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/spf13/pflag"

	"holdfast/api/s3"
	"holdfast/cli/cmdline"
)

// parseTrustedProxies parses the values of --trusted-proxy, which are CIDR networks or IP
// addresses.
func parseTrustedProxies(values []string) ([]netip.Prefix, error) {
	var all []netip.Prefix
	for _, text := range cmdline.SplitHosts(values) {
		p, err := netip.ParsePrefix(text)
		if err != nil {
			addr, errAddr := netip.ParseAddr(text)
			if errAddr != nil {
				return nil, fmt.Errorf("--trusted-proxy %q is invalid: use a network such as 10.0.0.0/8, or an IP address", text)
			}
			p = netip.PrefixFrom(addr, addr.BitLen())
		}
		all = append(all, p.Masked())
	}
	return all, nil
}

// parseDomains parses the values of --domain.
func parseDomains(values []string) ([]string, error) {
	all, err := s3.ParseDomains(cmdline.SplitHosts(values))
	if err != nil {
		return nil, fmt.Errorf("--domain: %w", err)
	}
	return all, nil
}

// addressFlag is a flag that holds a listen address. If the value omits the host or the port, that
// part is taken from the default.
type addressFlag struct {
	address    *string
	host, port string // from the default value
}

func addressVar(f *pflag.FlagSet, p *string, name, value, usage string) {
	*p = value
	a := &addressFlag{address: p}
	a.host, a.port, _ = net.SplitHostPort(value) // defaults are always valid
	f.Var(a, name, usage)
}

// String implements pflag.Value.
func (a *addressFlag) String() string {
	if a.address == nil { // pflag also calls String on the zero value
		return ""
	}
	return *a.address
}

// Type implements pflag.Value.
func (*addressFlag) Type() string { return "string" }

// Set implements pflag.Value.
func (a *addressFlag) Set(text string) error {
	text = strings.TrimSpace(text)
	host, port, err := net.SplitHostPort(text)
	switch {
	case strings.Contains(text, "/"):
		return errors.New("address must be HOST:PORT, without a scheme or path")
	case text == "":
		*a.address = ""
		return nil
	case isPort(text):
		host, port = a.host, text
	case err != nil:
		host, port = strings.Trim(text, "[]"), a.port
	}
	if host == "*" { // all interfaces, as in web server configurations
		host = ""
	}
	*a.address = net.JoinHostPort(host, port)
	return nil
}

// isPort reports whether text is non-empty and consists only of digits.
func isPort(text string) bool {
	return text != "" && strings.Trim(text, "0123456789") == ""
}
