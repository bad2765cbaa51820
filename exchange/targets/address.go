package targets

import (
	"net/url"
	"slices"
	"strings"

	"holdfast/internal/netutil"
)

// schemes maps each target kind to its plaintext and TLS URL schemes, in that order.
var schemes = map[string][]string{
	Webhook: {"http", "https"}, Kafka: {"kafka", "kafkas"}, NATS: {"nats", "tls"}, AMQP: {"amqp", "amqps"}, Redis: {"redis", "rediss"}, S3: {"http", "https"},
}

// address is the parsed address of a target. Senders must connect using this value instead of
// parsing the URL again, because two parsers could disagree about whether to use TLS.
type address struct {
	url     *url.URL // for Kafka, contains only the first broker
	brokers []string // Kafka only
	secure  bool     // use TLS
}

// parseURL parses t.URL and rewrites it in normalized form.
func (t *Target) parseURL() error {
	known := schemes[t.Kind]
	if known == nil {
		return invalidArgument("The target kind must be %s, %s, %s, %s, %s or %s, not %q.", Webhook, Kafka, NATS, AMQP, Redis, S3, t.Kind)
	}
	text, more := strings.TrimSpace(t.URL), ""
	if t.Kind == Kafka { // a list of brokers is not a valid URL
		text, more, _ = strings.Cut(text, ",")
	}
	u, err := url.Parse(text) // converts the scheme to lower case
	switch {
	// Do not include err in the message. It contains the address, which may include a secret.
	case err != nil || u.Host == "" || !slices.Contains(known, u.Scheme):
		return invalidArgument("The address of a target of kind %s must start with %s:// (or %s:// for TLS) and include a host.", t.Kind, known[0], known[1])
	case u.User != nil || strings.Contains(more, "@"):
		return invalidArgument("A target address must not contain a user or password. Provide them in a file with --target-credentials.")
	case u.Fragment != "":
		return invalidArgument("A target address must not contain a '#' fragment.")
	case strings.Contains(more, "://"):
		return invalidArgument("The address of a target of kind %s must contain the scheme only once: %s://HOST:PORT,HOST:PORT.", t.Kind, u.Scheme)
	}
	t.addr = &address{url: u, secure: u.Scheme == known[1]}
	_, rest, _ := strings.Cut(text, "://")
	t.URL = u.Scheme + "://" + rest
	if t.Kind == Kafka {
		if more != "" {
			t.URL += "," + more
		}
		t.addr.brokers = strings.FieldsFunc(rest+","+more, func(r rune) bool { return r == ',' || r == '/' || r == ' ' })
	}
	return nil
}

// isInsecureRemote reports whether the target is an S3 store that is reached over the network
// without TLS.
func (t *Target) isInsecureRemote() bool {
	return t.Kind == S3 && t.addr != nil && !t.addr.secure && !netutil.IsLoopbackHost(t.addr.url.Hostname())
}

// requireTLS returns an error if an S3 target would send objects over the network unencrypted.
// There are two exceptions: the target has AllowHTTP set, or an existing S3 target already uses the
// same address.
func (t *Targets) requireTLS(target Target) error {
	if err := target.parseURL(); err != nil {
		return err
	}
	if !target.isInsecureRemote() || target.AllowHTTP {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if e.Kind == S3 && normalizeAddress(e.URL) == normalizeAddress(target.URL) {
			return nil
		}
	}
	return invalidArgument("Objects would be sent to this store in clear text. Use an https:// address. " +
		"On a trusted network, an operator can add the store with \"holdfast admin replication target add\" and --allow-http.")
}

// RedactedURL returns the address without its query string, which may contain a token.
func (t *Target) RedactedURL() string {
	address, _, _ := strings.Cut(t.URL, "?")
	return address
}
