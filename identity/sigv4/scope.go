package sigv4

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"
)

// parseCredential parses key/yyyymmdd/region/service/aws4_request. The access key may contain
// slashes.
func (a *auth) parseCredential(s string) bool {
	scope := len(s)
	for range 4 {
		if scope = strings.LastIndexByte(s[:scope], '/'); scope < 0 {
			return false
		}
	}
	a.accessKey, a.scope = s[:scope], s[scope+1:]
	rest := a.scope
	a.day, rest, _ = strings.Cut(rest, "/")
	a.region, rest, _ = strings.Cut(rest, "/")
	a.service, rest, _ = strings.Cut(rest, "/")
	return rest == terminator && len(a.day) == 8 && isAllDigits(a.day) &&
		len(a.region) <= maxRegionLen && isGraphicASCII(a.region) &&
		a.accessKey != "" && len(a.accessKey) <= maxAccessKeyLen && isGraphicASCII(a.accessKey)
}

// parseSignedHeaders parses the list of signed headers. The names must be in lower case, sorted and
// unique. The list must include "host".
func (a *auth) parseSignedHeaders(s string) bool {
	n := strings.Count(s, ";") + 1
	if n > maxSignedHeaders {
		return false
	}
	a.signedHeaders = make([]string, 0, n)
	for name := range strings.SplitSeq(s, ";") {
		if !isLowerHeaderName(name) || len(a.signedHeaders) > 0 && a.signedHeaders[len(a.signedHeaders)-1] >= name {
			return false
		}
		a.signedHeaders = append(a.signedHeaders, name)
	}
	_, host := slices.BinarySearch(a.signedHeaders, "host")
	return host
}

func (a *auth) parseSignature(s string) bool {
	var raw [32]byte
	if len(s) != len(a.signature) {
		return false
	}
	if _, err := hex.Decode(raw[:], []byte(s)); err != nil {
		return false
	}
	copy(a.signature[:], s)
	return true
}

// parseDate parses a timestamp in the exact format yyyymmddThhmmssZ.
func (a *auth) parseDate(s string) bool {
	if len(s) != len(isoBasic) {
		return false
	}
	t, err := time.Parse(isoBasic, s)
	a.date, a.dateText = t, s
	return err == nil
}

// checkScope checks that the credential scope matches the request date, the Verifier's service and
// one of the Verifier's regions.
func (v *Verifier) checkScope(a *auth) *Error {
	fail := headerMalformed
	if a.method == authQuery {
		fail = func(detail string) *Error {
			return queryMalformed("Error parsing the X-Amz-Credential parameter; "+detail, argCredential)
		}
	}
	if a.service != v.cfg.Service {
		return fail("incorrect service " + strconv.Quote(a.service) + ". This endpoint belongs to " + strconv.Quote(v.cfg.Service) + ".")
	}
	if a.day != a.dateText[:8] {
		return fail("Invalid credential date " + strconv.Quote(a.day) + ". This date is not the same as X-Amz-Date: " + strconv.Quote(a.dateText[:8]) + ".")
	}
	if len(v.cfg.Regions) > 0 && !slices.Contains(v.cfg.Regions, a.region) {
		e := fail("the region '" + a.region + "' is wrong; expecting '" + v.cfg.Regions[0] + "'")
		e.Region = v.cfg.Regions[0]
		return e
	}
	return nil
}

// checkTime rejects a signature that has expired or is dated too far in the future.
func (v *Verifier) checkTime(a *auth) *Error {
	age := v.cfg.Now().Sub(a.date)
	if a.method == authHeader {
		if age > maxSkew || age < -maxSkew {
			return timeTooSkewed()
		}
		return nil
	}
	if age < -maxSkew {
		return accessDenied(msgNotYet)
	}
	if age > a.expires {
		return accessDenied(msgExpired)
	}
	return nil
}

func isAllDigits(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r < '0' || r > '9' })
}

// isGraphicASCII reports whether s consists of printable ASCII characters other than space.
func isGraphicASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}

// isLowerHeaderName reports whether s is a valid header name (RFC 9110, section 5.6.2) in lower
// case.
func isLowerHeaderName(s string) bool {
	for i := 0; i < len(s); i++ {
		c := s[i]
		if 'A' <= c && c <= 'Z' || !isUnreserved(c) && !strings.ContainsRune("!#$%&'*+^`|", rune(c)) {
			return false
		}
	}
	return s != ""
}
