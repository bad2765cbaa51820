package redact

import (
	"net"
	"net/url"
	"strings"
)

// URL returns an address that a user entered, without the parts that may hold credentials:
// everything before the last "@", the query and the fragment. The address need not be valid,
// because a password can contain any character.
func URL(address string) string {
	scheme, rest, ok := strings.Cut(address, "://")
	if !ok || strings.ContainsAny(scheme, ":@?#") {
		scheme, rest = "", address
	} else {
		scheme += "://"
	}
	at, query := strings.LastIndexByte(rest, '@'), strings.IndexAny(rest, "?#")
	if 0 <= query && query < at { // either character may be part of the secret
		return scheme + placeholder
	}
	if query >= 0 {
		rest = rest[:query+1] + placeholder
	}
	if at >= 0 {
		rest = placeholder + rest[at:]
	}
	return scheme + rest
}

// HasCredentials reports whether u has a user name or password. It also detects a password with an
// unescaped "/", which makes https://user:12/34@host parse as a host, a port and a path.
func HasCredentials(u *url.URL) bool {
	name, port, err := net.SplitHostPort(u.Host)
	isHost := port != "" && (strings.ContainsAny(name, ".:") || name == "localhost")
	return u.User != nil || err == nil && !isHost && strings.Contains(u.EscapedPath(), "@")
}

// redactUserInfo replaces the user name and password of every URL in s.
func redactUserInfo(s string) string {
	if !strings.Contains(s, "@") {
		return s
	}
	var out strings.Builder
	for {
		before, rest, ok := strings.Cut(s, "://")
		if !ok {
			return out.String() + s
		}
		end := strings.IndexAny(rest, " \t\n\"")
		if end < 0 {
			end = len(rest)
		}
		address := rest[:end]
		authority, _, _ := strings.Cut(address, "/")
		_, port, hasPort := strings.Cut(authority[strings.IndexByte(authority, ']')+1:], ":")
		validPort := !hasPort || port != "" && strings.Trim(port, "0123456789") == ""
		if at := strings.LastIndexByte(address, '@'); at >= 0 && (!validPort || strings.Contains(authority, "@")) {
			address = placeholder + address[at:]
		}
		out.WriteString(before + "://" + address)
		s = rest[end:]
	}
}
