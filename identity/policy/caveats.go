package policy

import (
	"slices"
	"strings"
)

// Caveats qualifies the condition keys that a principal has from a directory or a token. Caveats can
// only reduce the principal's access.
type Caveats struct {
	// Unsafe lists the keys whose value is not a single path segment. As a variable, such a value could
	// select the prefix of another user, so it neither grants access nor exempts from a Deny statement.
	Unsafe []string
	// Former holds the earlier or unconfirmed values of each key. A condition that restricts such a
	// value by name still applies. The values of aws:userid also match the Principal of a Deny statement.
	Former map[string][]string
	// Partial is a key that may have more values than the request lists, or "".
	Partial string
}

// IsPathSegment reports whether a variable with this value stays within one level of an object key.
func IsPathSegment(value string) bool { return value != "" && !strings.Contains(value, "/") }

// hideUnsafeVariables makes the principal's unsafe variables unresolvable, or resolvable again.
func (e *env) hideUnsafeVariables(hide bool) {
	if e.hiddenVariables = nil; hide && e.Principal.Caveats != nil {
		e.hiddenVariables = e.Principal.Caveats.Unsafe
	}
}

// affects reports whether the caveats can change the result of a condition. v may be nil.
func (v *Caveats) affects(c *condition) bool {
	return v != nil && (takesValueFrom(c.key, v.Partial) || len(v.formerValues(c.key)) > 0 ||
		slices.ContainsFunc(c.reads, func(key string) bool { return takesValueFrom(key, v.Unsafe...) }))
}

// takesValueFrom reports whether a compiled key is one of the sources, or an alias for one of them.
func takesValueFrom(key string, sources ...string) bool {
	return len(sources) > 0 && slices.ContainsFunc(requestKeys(key), func(k string) bool { return slices.Contains(sources, k) })
}

// formerValues returns the former values of a compiled key.
func (v *Caveats) formerValues(key string) (values []string) {
	for _, source := range requestKeys(key) {
		values = append(values, v.Former[source]...)
	}
	return values
}

// isConditionMet evaluates a condition of an Allow or Deny statement, and resolves each uncertainty
// against the principal.
func (v *Caveats) isConditionMet(c *condition, allow bool, e *env) bool {
	matchGrants := allow != c.negate
	e.hideUnsafeVariables(matchGrants && !c.comparesWholeValues())
	defer e.hideUnsafeVariables(false)
	if !matchGrants && slices.ContainsFunc(v.formerValues(c.key), func(value string) bool { return c.namesValue(e, value) }) {
		return !allow
	}
	met := c.evaluate(e)
	// Further values can satisfy a condition on any value, and violate a condition on all values.
	needsAny := c.set == setAny || c.set == setNone && !c.negate
	if c.minio && c.negate && !c.ifExists { // the negation includes the qualifier
		needsAny = c.set == setAll
	}
	if takesValueFrom(c.key, v.Partial) && (met != needsAny || len(e.lookupKey(c.key)) == 0) {
		return !allow
	}
	return met
}

// comparesWholeValues reports whether the condition uses no variable as part of a path.
func (c *condition) comparesWholeValues() bool {
	return baseKey(c.key) != "s3:prefix" && c.class != classARN &&
		!slices.ContainsFunc(c.values, func(v conditionValue) bool { return v.pattern.dynamic && len(v.pattern.tokens) > 1 })
}

// namesValue reports whether the condition matches value with a pattern that does not start with a
// wildcard. A pattern such as "*,ou=interns,*" describes a place that an entry can leave.
func (c *condition) namesValue(e *env, value string) bool {
	return slices.ContainsFunc(c.values, func(v conditionValue) bool {
		_, name, _ := strings.Cut(v.text, "=")
		return !strings.HasPrefix(v.text, "*") && !strings.HasPrefix(name, "*") && c.matchesOne(e, &v, value)
	})
}

// deniesFormerID reports whether s is a Deny statement whose Principal element has a former ID of p.
func (s *statement) deniesFormerID(p *Principal) bool {
	return p.Caveats != nil && !s.allow && !s.principals.negated &&
		slices.ContainsFunc(p.Caveats.Former["aws:userid"], func(id string) bool { return slices.Contains(s.principals.ids, id) })
}

// Denials returns a policy with only the Deny statements of p, or nil if there are none.
func (p *Policy) Denials() *Policy {
	denials := *p
	isAllow := func(s statement) bool { return s.allow }
	denials.statements = slices.DeleteFunc(slices.Clone(p.statements), isAllow)
	denials.minio = slices.DeleteFunc(slices.Clone(p.minio), isAllow)
	if len(denials.statements)+len(denials.minio) == 0 {
		return nil
	}
	return &denials
}
