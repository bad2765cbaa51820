package policy

import (
	"net/netip"
	"slices"
	"strings"
)

// IsPublic reports whether a bucket policy is public, as defined under "The meaning of public" in
// the S3 User Guide. A policy is public if one of its statements grants access to everyone and has
// no restricting condition.
//
// A condition is restricting if it requires fixed values for one of the condition keys that AWS
// lists. A value is not fixed if it contains wildcards or variables. A condition is never
// restricting if a request without the key satisfies it.
func (p *Policy) IsPublic() bool { return p.public }

func (p *Policy) isPublic() bool {
	if p.kind != Bucket {
		return false
	}
	return slices.ContainsFunc(p.statements, func(s statement) bool {
		return s.allow && s.principals.everyone && !s.hasRestrictingCondition()
	})
}

func (s *statement) hasRestrictingCondition() bool {
	return slices.ContainsFunc(s.conditions, func(c condition) bool { return c.restrictsPublicAccess() })
}

// restrictingKeys lists the condition keys that make a policy non-public if the policy requires
// fixed values for them. The key aws:SourceIp is handled separately.
var restrictingKeys = map[string]bool{
	"aws:principalaccount":      true,
	"aws:principalarn":          true,
	"aws:principalorgid":        true,
	"aws:sourcearn":             true,
	"aws:sourceaccount":         true,
	"aws:sourceowner":           true,
	"aws:sourcevpc":             true,
	"aws:sourcevpce":            true,
	"aws:userid":                true,
	"s3:dataaccesspointaccount": true,
	"s3:dataaccesspointarn":     true,
	"s3:x-amz-server-side-encryption-aws-kms-key-id": true,
}

func (c *condition) restrictsPublicAccess() bool {
	if c.negate || c.ifExists || c.set == setAll {
		return false
	}
	if c.key == "aws:sourceip" {
		return c.class == classAddress && c.hasOnlyNarrowNetworks()
	}
	if !restrictingKeys[c.key] {
		return false
	}
	for i := range c.values {
		if !c.isFixedValue(&c.values[i]) {
			return false
		}
	}
	return true
}

// hasOnlyNarrowNetworks reports whether every network in the condition has a prefix length of at
// least 8 bits for IPv4 or 32 bits for IPv6.
func (c *condition) hasOnlyNarrowNetworks() bool {
	for i := range c.values {
		if n := c.values[i].network; n.Bits() < minPrefixLen(n.Addr()) {
			return false
		}
	}
	return true
}

func minPrefixLen(a netip.Addr) int {
	if a.Is4() {
		return 8
	}
	return 32
}

// isFixedValue reports whether v matches exactly one string. As an exception, an access point ARN
// counts as fixed if its account field is fixed.
func (c *condition) isFixedValue(v *conditionValue) bool {
	switch c.class {
	case classString, classFold, classLike:
		if c.key == "s3:dataaccesspointarn" && c.class == classLike {
			arn, ok := parseARNPattern(v.text, false)
			return ok && arn != nil && arn[4].isLiteral() && v.text == strings.ReplaceAll(v.text, "${", "")
		}
		return v.pattern.isLiteral() && !strings.ContainsAny(v.text, "*?")
	case classARN:
		if c.key == "s3:dataaccesspointarn" {
			return len(v.arn) == 6 && v.arn[4].isLiteral() && len(v.arn[4].tokens) > 0
		}
		for _, p := range v.arn {
			if !p.isLiteral() {
				return false
			}
		}
		return len(v.arn) == 6
	}
	return false
}
