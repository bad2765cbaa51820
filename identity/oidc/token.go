package oidc

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	oidclib "github.com/coreos/go-oidc/v3/oidc"
)

const (
	// maxTokenLen is the maximum length of a token in bytes, as on AWS.
	maxTokenLen = 20000
	// maxNesting is the maximum depth to which nested claims are read.
	maxNesting = 5
	// tagsClaim is the claim that AWS defines for session tags.
	tagsClaim = "https://aws.amazon.com/tags"
)

// Token is a verified ID token.
type Token struct {
	Issuer   string
	Subject  string
	Audience []string
	Expires  time.Time
	// Claims maps claim names to their values. Names are in lower case, like condition keys. The
	// name of a nested claim is its dotted path, such as realm_access.roles.
	Claims map[string][]string
	// Tags holds the session tags from the claim https://aws.amazon.com/tags.
	Tags []Tag
}

// Tag is a session tag. Some providers send multiple values per key.
type Tag struct {
	Key    string
	Values []string
}

// signingAlgorithms lists the accepted signature algorithms, all of which are asymmetric.
var signingAlgorithms = []string{oidclib.RS256, oidclib.RS384, oidclib.RS512, oidclib.ES256, oidclib.ES384, oidclib.ES512, oidclib.PS256, oidclib.PS384, oidclib.PS512, oidclib.EdDSA}

// UnverifiedIssuer returns a token's iss claim without verifying the token. Use it only to select
// the provider.
func UnverifiedIssuer(rawToken string) (string, error) {
	part := strings.Split(rawToken, ".")
	var header struct {
		Algorithm string `json:"alg"`
	}
	var payload struct {
		Issuer string `json:"iss"`
	}
	switch {
	case len(rawToken) > maxTokenLen:
		return "", newError(CodeInvalidToken, "The token is longer than %d characters.", maxTokenLen)
	case len(part) == 5:
		return "", newError(CodeInvalidToken, "The token is encrypted. Configure the provider to sign tokens without encrypting them.")
	case len(part) != 3 || !decodeSegment(part[0], &header) || !decodeSegment(part[1], &payload):
		return "", newError(CodeInvalidToken, "The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)")
	case !slices.Contains(signingAlgorithms, header.Algorithm):
		return "", newError(CodeInvalidToken, "The token is signed with %.20q. Configure the provider to use an asymmetric algorithm such as RS256.", header.Algorithm)
	case payload.Issuer == "":
		return "", newError(CodeInvalidToken, "The token has no issuer (iss) claim.")
	}
	return payload.Issuer, nil
}

func decodeSegment(part string, dst any) bool {
	text, err := base64.RawURLEncoding.DecodeString(part)
	return err == nil && json.Unmarshal(text, dst) == nil
}

// SameIssuer reports whether two issuers are equal, ignoring a leading https:// and a trailing
// slash.
func SameIssuer(a, b string) bool { return trimIssuer(a) == trimIssuer(b) }

func trimIssuer(s string) string { return strings.TrimSuffix(strings.TrimPrefix(s, "https://"), "/") }

// parseClaims parses the JSON payload of a token.
func parseClaims(payload []byte) (*Token, error) {
	d := json.NewDecoder(bytes.NewReader(payload))
	d.UseNumber()
	var all map[string]any
	if err := d.Decode(&all); err != nil {
		return nil, newError(CodeInvalidToken, "The token's claims are malformed.")
	}
	t := &Token{Claims: map[string][]string{}, Audience: scalarStrings(all["aud"])}
	t.Issuer, _ = all["iss"].(string)
	t.Subject, _ = all["sub"].(string)
	if t.Subject == "" {
		return nil, newError(CodeInvalidToken, "The token has no subject (sub) claim.")
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if name == tagsClaim || strings.HasPrefix(name, tagsClaim+"/") {
			t.parseTags(strings.TrimPrefix(name[len(tagsClaim):], "/"), all[name])
			continue
		}
		t.addClaim(name, all[name], 0)
	}
	return t, nil
}

// addClaim adds a claim to t.Claims, flattening nested objects. If two claim names differ only in
// case, the claim with the lower-case name takes precedence, because standard claim names are in
// lower case.
func (t *Token) addClaim(name string, v any, depth int) {
	if o, ok := v.(map[string]any); ok {
		if depth < maxNesting {
			for _, inner := range slices.Sorted(maps.Keys(o)) {
				t.addClaim(name+"."+inner, o[inner], depth+1)
			}
		}
		return
	}
	key := strings.ToLower(name)
	_, exists := t.Claims[key]
	if values := scalarStrings(v); len(values) > 0 && (!exists || depth == 0 && key == name) {
		t.Claims[key] = values
	}
}

// scalarStrings converts a JSON scalar, or the scalars in an array, to strings. It returns nil for
// other values.
func scalarStrings(v any) []string {
	switch v := v.(type) {
	case string:
		return []string{v}
	case json.Number:
		return []string{v.String()}
	case bool:
		return []string{strconv.FormatBool(v)}
	case []any:
		var all []string
		for _, one := range v {
			if _, list := one.([]any); !list {
				all = append(all, scalarStrings(one)...)
			}
		}
		return all
	}
	return nil
}

// parseTags parses session tags in any of three forms:
//
//   - the object {"principal_tags": {KEY: [VALUE]}};
//   - an array of such objects, as Keycloak produces;
//   - one claim per tag (https://aws.amazon.com/tags/principal_tags/KEY), for providers that cannot
//     nest claims.
func (t *Token) parseTags(subpath string, v any) {
	const principalTags = "principal_tags"
	if list, ok := v.([]any); ok && subpath == "" {
		for _, one := range list {
			if _, nested := one.([]any); !nested {
				t.parseTags("", one)
			}
		}
		return
	}
	if key, ok := strings.CutPrefix(subpath, principalTags+"/"); ok {
		t.addTag(key, scalarStrings(v))
		return
	}
	o, _ := v.(map[string]any)
	if subpath == "" {
		o, _ = o[principalTags].(map[string]any)
	} else if subpath != principalTags {
		return // ignore transitive_tag_keys, because tags are not inherited by chained role sessions
	}
	for _, key := range slices.Sorted(maps.Keys(o)) {
		t.addTag(key, scalarStrings(o[key]))
	}
}

func (t *Token) addTag(key string, values []string) {
	same := func(have Tag) bool { return strings.EqualFold(have.Key, key) }
	if len(values) > 0 && !slices.ContainsFunc(t.Tags, same) {
		t.Tags = append(t.Tags, Tag{key, values})
	}
}
