package s3

import (
	"net/url"
	"strings"
	"unicode/utf8"

	"holdfast/internal/kind"
)

// param is a decoded query parameter.
type param struct{ name, value string }

// query holds the parameters in request order. Requests have few parameters, so a slice is cheaper
// than a map.
type query []param

// parseQuery decodes a raw query in the same way as net/url and sigv4, but rejects input that
// net/url would silently drop. It also rejects duplicate parameter names, because the signature
// does not cover their order and an intermediary could swap them. The exception is MinIO's
// "events" parameter, whose values are never read.
func parseQuery(dst query, raw string) (query, error) {
	for raw != "" {
		var part string
		part, raw, _ = strings.Cut(raw, "&")
		if part == "" {
			continue
		}
		name, value, _ := strings.Cut(part, "=")
		var err1, err2 error
		name, err1 = unescapeQuery(name)
		value, err2 = unescapeQuery(value)
		if err1 != nil || err2 != nil || strings.IndexByte(part, ';') >= 0 || !utf8.ValidString(name) || !utf8.ValidString(value) {
			return nil, standardError(kind.InvalidURI)
		}
		if dst.has(name) && name != queryListen {
			return nil, badArgument("The query parameter %q was given more than once.", name)
		}
		dst = append(dst, param{name, value})
	}
	return dst, nil
}

func unescapeQuery(s string) (string, error) {
	if strings.IndexByte(s, '%') < 0 && strings.IndexByte(s, '+') < 0 {
		return s, nil
	}
	return url.QueryUnescape(s)
}

func (q query) has(name string) bool {
	for i := range q {
		if q[i].name == name {
			return true
		}
	}
	return false
}

// get returns the value of a parameter, or "" if it is absent.
func (q query) get(name string) string {
	for i := range q {
		if q[i].name == name {
			return q[i].value
		}
	}
	return ""
}
