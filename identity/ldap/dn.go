package ldap

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	goldap "github.com/go-ldap/ldap/v3"
	"golang.org/x/text/unicode/norm"
)

// maxDN is the maximum length of a DN's key in bytes, so that it fits in the name of a document.
const maxDN = 900

// Key returns the canonical form of a DN. It is the same for DNs that differ only in case, Unicode
// composition, escapes, spaces around separators, or the order within a multi-valued RDN. The result
// is a DN, and strings.ToLower does not change it.
//
// Servers ignore further differences, but not all the same ones, and two entries must never share a
// key. To apply a server's own rules to a DN that a person has typed, look it up in the Directory.
func Key(dn string) (string, error) {
	if len(dn) > 3*maxDN { // an escape has three bytes
		return "", fmt.Errorf("a DN can have at most %d bytes", maxDN)
	}
	parsed, err := goldap.ParseDN(dn)
	if err != nil || len(parsed.RDNs) == 0 {
		return "", invalidDNError(dn)
	}
	rdns := make([]string, len(parsed.RDNs))
	for i, rdn := range parsed.RDNs {
		parts := make([]string, len(rdn.Attributes))
		for j, a := range rdn.Attributes {
			if a.Value == "" || !utf8.ValidString(a.Value) || !isAttributeType(a.Type) {
				return "", invalidDNError(dn)
			}
			parts[j] = strings.ToLower(a.Type) + "=" + escapeValue(Fold(a.Value))
		}
		slices.Sort(parts)
		rdns[i] = strings.Join(parts, "+")
	}
	key := strings.Join(rdns, ",")
	if len(key) > maxDN {
		return "", fmt.Errorf("a DN can have at most %d bytes", maxDN)
	}
	return key, nil
}

// FirstRDN returns the part of a result of Key that stays the same when the entry moves.
func FirstRDN(key string) string {
	for i := 0; i < len(key); i++ {
		switch key[i] {
		case '\\':
			i++
		case ',':
			return key[:i]
		}
	}
	return key
}

func invalidDNError(dn string) error {
	return fmt.Errorf("%.200q is not a DN such as cn=staff,ou=groups,dc=example,dc=com", dn)
}

func isAttributeType(s string) bool {
	return s != "" && strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-") == ""
}

// Fold returns the form in which names are compared. It keeps characters such as U+0130, whose lower
// case belongs to a different letter.
func Fold(s string) string {
	return norm.NFC.String(strings.Map(func(r rune) rune {
		if lower := unicode.ToLower(r); unicode.ToUpper(lower) == r {
			return lower
		}
		return r
	}, norm.NFC.String(s)))
}

// escapeValue escapes an attribute value as RFC 4514 specifies. It also escapes unprintable and
// upper-case characters.
func escapeValue(value string) string {
	var b strings.Builder
	for i, r := range value {
		switch {
		case strings.ContainsRune(`"+,;<>\`, r), i == 0 && r == '#':
			b.WriteString(`\` + string(r))
		case !unicode.IsPrint(r), unicode.ToLower(r) != r, r == ' ' && (i == 0 || i == len(value)-1):
			for _, c := range []byte(string(r)) {
				fmt.Fprintf(&b, `\%02x`, c)
			}
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// normalize returns a DN from a server as MinIO presents it to policies: with lower-case attribute
// types and uniform escapes, but with the case of the values.
func normalize(dn string) (string, error) {
	if _, err := Key(dn); err != nil {
		return "", err
	}
	parsed, err := goldap.ParseDN(dn)
	if err != nil {
		return "", err
	}
	return parsed.String(), nil
}

// isBelow reports whether dn is one of the bases or a descendant of one.
func isBelow(dn string, bases []string) bool {
	entry, err := goldap.ParseDN(dn)
	return err == nil && slices.ContainsFunc(bases, func(text string) bool {
		base, err := goldap.ParseDN(text)
		return err == nil && (base.EqualFold(entry) || base.AncestorOfFold(entry))
	})
}
