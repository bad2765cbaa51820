package policy

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// evaluate reports whether the request satisfies the condition.
func (c *condition) evaluate(e *env) bool {
	have := e.lookupKey(c.key)
	if c.minio && c.negate && !c.ifExists {
		return c.evaluateNegationInMinIO(e, have)
	}
	if c.class == classNull {
		for i := range c.values {
			if c.values[i].boolean == (len(have) == 0) {
				return true
			}
		}
		return false
	}
	if len(have) == 0 {
		switch {
		case c.set == setAny: // false even with IfExists, as on AWS
			return false
		case c.ifExists, c.set == setAll:
			return true
		}
		return c.negate
	}
	if len(have) == 1 {
		return c.matchesAny(e, have[0]) != c.negate
	}
	for _, h := range have {
		switch match := c.matchesAny(e, h); {
		case c.set == setAll && match == c.negate:
			return false
		case c.set == setAny && match != c.negate:
			return true
		case c.set == setNone && match:
			return !c.negate
		}
	}
	return c.set == setAll || c.set == setNone && c.negate
}

// matchesAny reports whether a value from the request matches any of the condition's values.
func (c *condition) matchesAny(e *env, requestValue string) bool {
	for i := range c.values {
		if c.matchesOne(e, &c.values[i], requestValue) {
			return true
		}
	}
	return false
}

func (c *condition) matchesOne(e *env, v *conditionValue, requestValue string) bool {
	switch c.class {
	case classString, classLike:
		match, _ := v.pattern.matches(e, requestValue)
		return match
	case classFold:
		return v.pattern.equalFold(e, requestValue)
	case classNumeric:
		n, ok := parseNumber(requestValue)
		return ok && c.order.accepts(n.compare(v.number))
	case classDate:
		t, ok := parseDate(requestValue)
		return ok && c.order.accepts(t.Compare(v.time))
	case classBool:
		return v.boolean && strings.EqualFold(requestValue, "true") || !v.boolean && strings.EqualFold(requestValue, "false")
	case classBinary:
		if c.minio { // MinIO does not decode the value of the request
			return requestValue == string(v.binary)
		}
		b, err := base64.StdEncoding.DecodeString(requestValue)
		return err == nil && bytes.Equal(b, v.binary)
	case classAddress:
		a, err := netip.ParseAddr(requestValue)
		return err == nil && v.network.Contains(a.WithZone("").Unmap())
	case classARN:
		return v.matchesARN(e, requestValue)
	}
	return false
}

func (v *conditionValue) matchesARN(e *env, requestValue string) bool {
	if !strings.HasPrefix(requestValue, "arn:") || strings.Count(requestValue, ":") < 5 {
		return false
	}
	for i := range v.arn {
		part := requestValue
		if i < 5 {
			part, requestValue, _ = strings.Cut(requestValue, ":")
		}
		if match, _ := v.arn[i].matches(e, part); !match {
			return false
		}
	}
	return true
}

// equalFold expands the pattern's variables and reports whether the result equals text, ignoring
// case.
func (p pattern) equalFold(e *env, text string) bool {
	if len(p.tokens) == 0 {
		return text == ""
	}
	if len(p.tokens) == 1 && p.tokens[0].kind == literal {
		return strings.EqualFold(p.tokens[0].text, text)
	}
	tokens, ok := e.expandVariables(p.tokens, nil)
	if !ok {
		return false
	}
	var b strings.Builder
	for _, t := range tokens {
		b.WriteString(t.text)
	}
	return strings.EqualFold(b.String(), text)
}

// accepts reports whether a comparison result (-1, 0 or 1) satisfies the operator.
func (o ordering) accepts(result int) bool {
	switch o {
	case less:
		return result < 0
	case lessEqual:
		return result <= 0
	case greater:
		return result > 0
	case greaterEqual:
		return result >= 0
	}
	return result == 0
}

// number is a decimal number. Integers are compared exactly.
type number struct {
	integer   int64
	isInteger bool
	float     float64
}

func parseNumber(s string) (number, bool) {
	if strings.Trim(s, "0123456789+-.eE") != "" || len(s) > 64 {
		return number{}, false // reject Inf, hexadecimal and underscores
	}
	f, err := strconv.ParseFloat(s, 64)
	if err != nil {
		return number{}, false
	}
	i, err := strconv.ParseInt(s, 10, 64)
	return number{integer: i, isInteger: err == nil, float: f}, true
}

func (n number) compare(m number) int {
	if n.isInteger && m.isInteger {
		return cmp.Compare(n.integer, m.integer)
	}
	return cmp.Compare(n.float, m.float)
}

// dateLayouts lists the formats of the W3C profile of ISO 8601.
var dateLayouts = [...]string{
	"2006-01-02T15:04:05Z07:00", // also accepts fractional seconds
	"2006-01-02T15:04Z07:00",
	"2006-01-02",
	"2006-01",
	"2006",
}

// parseDate parses a date. A number that is not a four-digit year is treated as Unix seconds.
func parseDate(s string) (time.Time, bool) {
	for _, form := range dateLayouts {
		if t, err := time.Parse(form, s); err == nil {
			return t, true
		}
	}
	n, ok := parseNumber(s)
	switch {
	case !ok:
	case n.isInteger:
		return time.Unix(n.integer, 0), n.integer > -maxEpoch && n.integer < maxEpoch
	case n.float > -maxEpoch && n.float < maxEpoch:
		return time.UnixMilli(int64(n.float * 1000)), true
	}
	return time.Time{}, false
}

// maxEpoch is the upper limit for Unix timestamps, in seconds. It corresponds to a date after the
// year 9999.
const maxEpoch = 1 << 38

// parseNetwork parses an IP address or a CIDR prefix. Host bits are ignored.
func parseNetwork(s string) (netip.Prefix, bool) {
	p, err := netip.ParsePrefix(s)
	if err != nil {
		a, err := netip.ParseAddr(s)
		if err != nil || a.Zone() != "" {
			return netip.Prefix{}, false
		}
		p = netip.PrefixFrom(a, a.BitLen())
	}
	if a := p.Addr(); a.Is4In6() {
		if p.Bits() < 96 {
			return netip.Prefix{}, false
		}
		p = netip.PrefixFrom(a.Unmap(), p.Bits()-96)
	}
	return p.Masked(), true
}
