package pki

import (
	"crypto/x509"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"holdfast/internal/id"
	"holdfast/internal/release"
)

// Query parameters that describe a peer's release, as in
// holdfast://NODE/storage?active=1&levels=1-2&version=0.2.0
const (
	queryVersion = "version"
	queryLevels  = "levels"
	queryActive  = "active"
	queryRoster  = "roster"
)

func encodeReleaseQuery(p release.Peer, hasRoster bool) string {
	if p.Levels.IsZero() { // Release 0.1.0 sends no parameters.
		return ""
	}
	q := url.Values{queryVersion: {p.Version}, queryLevels: {p.Levels.String()}}
	if p.Active != 0 {
		q.Set(queryActive, strconv.FormatUint(uint64(p.Active), 10))
	}
	if hasRoster {
		q.Set(queryRoster, "1")
	}
	return q.Encode()
}

// parsePeerName extracts the identity from a peer certificate. It ignores unknown parameters, which
// later releases may add.
func parsePeerName(leaf *x509.Certificate) (PeerName, error) {
	if len(leaf.URIs) != 1 || leaf.URIs[0].Scheme != peerScheme {
		return PeerName{}, ErrNotPeer
	}
	u := leaf.URIs[0]
	node, err := id.Parse[id.Node](u.Host)
	if err != nil {
		return PeerName{}, fmt.Errorf("%w: %w", ErrNotPeer, err)
	}
	program, err := parseReleaseQuery(u.RawQuery)
	if err != nil {
		return PeerName{}, fmt.Errorf("%w: %w", ErrNotPeer, err)
	}
	return PeerName{Node: node, Role: strings.TrimPrefix(u.Path, "/"), Program: program, HasRoster: u.Query().Has(queryRoster)}, nil
}

func parseReleaseQuery(query string) (p release.Peer, err error) {
	if query == "" {
		return p, nil
	}
	q, err := url.ParseQuery(query)
	if err != nil {
		return p, err
	}
	if p.Levels, err = release.ParseRange(q.Get(queryLevels)); err != nil {
		return p, err
	}
	p.Version = q.Get(queryVersion)
	if text := q.Get(queryActive); text != "" {
		active, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return p, err
		}
		p.Active = release.Level(active)
	}
	return p, nil
}
