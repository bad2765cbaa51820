package form

import (
	"encoding/base64"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/api/s3/checksums"
	"holdfast/api/s3/s3err"
	"holdfast/internal/kind"
	"holdfast/object"
)

// postPolicy is the policy document of a browser POST upload. It restricts the form's fields and
// has an expiration time.
type postPolicy struct {
	expires        time.Time
	conditions     []postCondition
	hasLengthRange bool // the policy has a content-length-range
	min, max       int64
}

// postCondition requires a field to equal a value or to start with it.
type postCondition struct {
	field, value  string // field is in lower case
	prefix        bool
	unsatisfiable []string // original text of a condition that can never match
}

const (
	maxPostConditions = 256
	wireCustomerKey   = "x-amz-server-side-encryption-customer-key"
)

func invalidPolicy(format string, args ...any) error {
	return kind.New(kind.InvalidPolicyDocument, "Invalid Policy: "+format, args...)
}

func policyViolation(format string, args ...any) error {
	return kind.New(kind.AccessDenied, "Invalid according to Policy: "+format, args...)
}

// parsePostPolicy parses a base64-encoded POST policy. The top-level keys are case-sensitive, but
// field names and operators are not.
func parsePostPolicy(text string) (*postPolicy, error) {
	raw, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	if err != nil {
		return nil, invalidPolicy("Invalid Base64 encoding.")
	}
	var doc map[string]json.RawMessage
	if err := json.Unmarshal(raw, &doc); err != nil || doc == nil {
		return nil, invalidPolicy("Invalid JSON.")
	}
	for name := range doc {
		if name != "expiration" && name != "conditions" {
			return nil, invalidPolicy("Unexpected: '%s'", sanitizeForError(name))
		}
	}
	p := &postPolicy{}
	if p.expires, err = parsePolicyExpiry(doc["expiration"]); err != nil {
		return nil, err
	}
	list, ok := doc["conditions"]
	if !ok {
		return nil, invalidPolicy("Policy missing conditions.")
	}
	var conditions []json.RawMessage
	if err := json.Unmarshal(list, &conditions); err != nil || conditions == nil || len(conditions) > maxPostConditions {
		return nil, invalidPolicy("Invalid 'conditions' value: must be a List.")
	}
	for _, c := range conditions {
		if err := p.addCondition(c); err != nil {
			return nil, err
		}
	}
	return p, nil
}

func parsePolicyExpiry(raw json.RawMessage) (time.Time, error) {
	if raw == nil {
		return time.Time{}, invalidPolicy("Policy missing expiration.")
	}
	var s string
	if json.Unmarshal(raw, &s) == nil {
		if t, err := time.Parse(time.RFC3339, s); err == nil && strings.HasSuffix(s, "Z") {
			return t, nil
		}
	}
	return time.Time{}, invalidPolicy("Invalid 'expiration' value: '%s'", sanitizeForError(s))
}

// addCondition parses one condition: {"field": "value"} or ["operator", a, b].
func (p *postPolicy) addCondition(raw json.RawMessage) error {
	var simple map[string]json.RawMessage
	if json.Unmarshal(raw, &simple) == nil {
		return p.addSimpleCondition(simple)
	}
	var list []json.RawMessage
	if json.Unmarshal(raw, &list) != nil {
		return invalidPolicy("Invalid Condition: must be a Simple-Condition or a List.")
	}
	var operator string
	if len(list) != 3 || json.Unmarshal(list[0], &operator) != nil {
		return invalidPolicy("Invalid Condition: a List must have an operator and two arguments.")
	}
	switch operator = strings.ToLower(operator); operator {
	case "eq", "starts-with":
		var field, value string
		if json.Unmarshal(list[1], &field) != nil || json.Unmarshal(list[2], &value) != nil || field == "" {
			return invalidPolicy("Invalid Condition: the arguments of %s must be a $field and a String.", operator)
		}
		name, ok := strings.CutPrefix(field, "$")
		if !ok {
			p.addMalformedCondition(operator, field, value)
			return nil
		}
		p.conditions = append(p.conditions, postCondition{field: strings.ToLower(name), value: value, prefix: operator == "starts-with"})
	case "content-length-range":
		low, ok1 := parsePolicyNumber(list[1])
		high, ok2 := parsePolicyNumber(list[2])
		if !ok1 || !ok2 {
			p.addMalformedCondition(operator, strings.Trim(string(list[1]), `"`), strings.Trim(string(list[2]), `"`))
			return nil
		}
		if p.hasLengthRange { // multiple ranges are intersected
			low, high = max(low, p.min), min(high, p.max)
		}
		p.hasLengthRange, p.min, p.max = true, low, high
	default:
		return invalidPolicy("Invalid Condition: unknown operation '%s'.", sanitizeForError(operator))
	}
	return nil
}

// addMalformedCondition adds a condition that never matches. As on AWS, it is reported as a failed
// condition and not as a parse error.
func (p *postPolicy) addMalformedCondition(words ...string) {
	p.conditions = append(p.conditions, postCondition{unsatisfiable: words})
}

func (p *postPolicy) addSimpleCondition(simple map[string]json.RawMessage) error {
	if len(simple) != 1 {
		return invalidPolicy("Invalid Simple-Condition: Simple-Conditions must have exactly one property specified.")
	}
	for field, raw := range simple {
		var value string
		if string(raw) == "null" || json.Unmarshal(raw, &value) != nil || field == "" {
			return invalidPolicy("Invalid Simple-Condition: value must be a string.")
		}
		p.conditions = append(p.conditions, postCondition{field: strings.ToLower(field), value: value})
	}
	return nil
}

// parsePolicyNumber parses a non-negative integer, which some tools encode as a string.
func parsePolicyNumber(raw json.RawMessage) (int64, bool) {
	n, err := strconv.ParseInt(strings.Trim(string(raw), `"`), 10, 64)
	return n, err == nil && n >= 0
}

// check validates the form fields against the policy. The field names must be in lower case.
func (p *postPolicy) check(fields map[string]string, now time.Time) error {
	if !now.Before(p.expires) {
		return policyViolation("Policy expired.")
	}
	for _, c := range p.conditions {
		if !c.matches(fields[c.field]) {
			return policyViolation("Policy Condition failed: %s", c)
		}
	}
	var extra []string
	for name := range fields {
		if !isExemptField(name) && !slices.ContainsFunc(p.conditions, func(c postCondition) bool { return c.field == name }) {
			extra = append(extra, sanitizeForError(name))
		}
	}
	if len(extra) > 0 {
		slices.Sort(extra)
		return policyViolation("Extra input fields: %s", strings.Join(extra, ", "))
	}
	return nil
}

// matches reports whether value satisfies the condition. As on AWS, starts-with on Content-Type
// must match every element of a comma-separated list.
func (c postCondition) matches(value string) bool {
	if c.unsatisfiable != nil {
		return false
	}
	if !c.prefix {
		return value == c.value
	}
	if c.field != "content-type" {
		return strings.HasPrefix(value, c.value)
	}
	for one := range strings.SplitSeq(value, ",") {
		if !strings.HasPrefix(strings.TrimSpace(one), c.value) {
			return false
		}
	}
	return true
}

// String formats the condition as it appears in AWS error messages.
func (c postCondition) String() string {
	operator := "eq"
	if c.prefix {
		operator = "starts-with"
	}
	value := c.value
	if c.field == wireCustomerKey { // never return or log an SSE-C key
		value = "REDACTED"
	}
	words := []string{operator, "$" + c.field, value}
	if c.unsatisfiable != nil {
		words = c.unsatisfiable
	}
	b, _ := json.Marshal(words)
	return strings.ReplaceAll(string(b), `","`, `", "`)
}

// isExemptField reports whether a field is allowed without a policy condition. Unlike on AWS,
// checksum fields are exempt. They grant no access, and the policy's author cannot know their
// values in advance.
func isExemptField(name string) bool {
	if slices.Contains([]string{"policy", "signature", "awsaccesskeyid", "x-amz-signature", "file"}, name) || strings.HasPrefix(name, "x-ignore-") {
		return true
	}
	return slices.ContainsFunc(checksums.All[:], func(a *checksums.Algorithm) bool { return a.WireName == name })
}

// checkSize checks the size of the file against content-length-range and the maximum upload size.
// If complete is false, more data may follow, so the minimum size is not enforced.
func (p *postPolicy) checkSize(size int64, complete bool) error {
	least, most := int64(0), int64(object.MaxPutSize)
	if p != nil && p.hasLengthRange {
		least, most = p.min, min(p.max, most)
	}
	switch {
	case size > most:
		return kind.WithDetails(s3err.Standard(kind.EntityTooLarge), "ProposedSize", strconv.FormatInt(size, 10), "MaxSizeAllowed", strconv.FormatInt(most, 10))
	case size < least && complete:
		return kind.WithDetails(s3err.Standard(kind.EntityTooSmall), "ProposedSize", strconv.FormatInt(size, 10), "MinSizeAllowed", strconv.FormatInt(least, 10))
	}
	return nil
}

// sanitizeForError truncates and escapes a client-supplied string for use in an error message.
func sanitizeForError(s string) string {
	const most = 64
	q := strconv.Quote(s[:min(len(s), most)])
	return q[1 : len(q)-1]
}
