package access

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"
)

// IAM quotas. They limit the amount of IAM data that every node must cache. If AWS has an
// equivalent quota, the value is either AWS's default or the maximum that AWS grants on request.
const (
	maxAccounts         = 1000
	maxUsers            = 5000
	maxGroups           = 500
	maxRoles            = 1000
	maxPolicies         = 1500
	maxVersions         = 5
	maxKeys             = 10  // generated keys per user; AWS allows 2
	maxKeysWithImported = 100 // keys per user including imported keys, since a MinIO user can have many service accounts
	maxAttached         = 20
	maxUserGroups       = 10
	maxTags             = 50
	maxInline           = 100 // inline policies per entity, regardless of size

	maxTagKey, maxTagValue = 128, 256 // characters

	maxPath        = 512
	maxDescription = 1000
	maxKeyName     = 128
	maxEmail       = 254
	maxDocumentLen = 128 << 10 // bytes per policy document, including white space

	// Length limits for credentials that an operator supplies. The limits are chosen for
	// compatibility with other servers and clients.
	minAccessKey, maxAccessKey = 3, 128
	minSecret, maxSecret       = 8, 128
)

// namePunctuation lists the characters that IAM names may contain in addition to letters and
// digits.
const namePunctuation = "_+=,.@-"

func isValidName(s, punctuation string, maxLen int) bool {
	if s == "" || len(s) > maxLen {
		return false
	}
	return !strings.ContainsFunc(s, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune(punctuation, c)
	})
}

// validateName returns an error unless name is a valid IAM name of at most maxLen characters. The
// limit is 64 for users and roles, and 128 for groups and policies.
func validateName(field, name string, maxLen int) error {
	switch {
	case name == "" || len(name) > maxLen:
		return newError(CodeValidation, "Value at '%s' failed to satisfy constraint: Member must have length between 1 and %d", field, maxLen)
	case !isValidName(name, namePunctuation, maxLen):
		return newError(CodeValidation, "The specified value for %s is invalid. It must contain only alphanumeric characters and/or the following: +=,.@_-", field)
	}
	return nil
}

// validatePath validates an IAM path. It replaces an empty path with "/".
func validatePath(path *string) error {
	*path = cmp.Or(*path, "/")
	p := *path
	if len(p) > maxPath || p[0] != '/' || p[len(p)-1] != '/' || strings.ContainsFunc(p, func(r rune) bool { return r < '!' || r > '~' }) {
		return newError(CodeValidation, "The specified value for path is invalid. It must begin and end with / and contain only alphanumeric characters and/or / characters.")
	}
	return nil
}

// Tag is a key-value pair attached to an entity or a session.
type Tag struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

func validateTags(tags []Tag) error {
	if len(tags) > maxTags {
		return newError(CodeLimitExceeded, "The number of tags has reached the maximum limit of %d.", maxTags)
	}
	seen := map[string]bool{}
	for _, t := range tags {
		low := strings.ToLower(t.Key)
		switch {
		case t.Key == "" || utf8.RuneCountInString(t.Key) > maxTagKey || utf8.RuneCountInString(t.Value) > maxTagValue || strings.HasPrefix(low, "aws:"):
			return newError(CodeInvalidInput, "A tag key must have 1 to 128 characters and must not start with aws:. A tag value must have at most 256 characters.")
		case seen[low]:
			return newError(CodeInvalidInput, "Duplicate tag keys found. Please note that Tag keys are case insensitive.")
		case strings.ContainsFunc(t.Key+t.Value, func(r rune) bool { return r < ' ' || r == 0x7f }):
			return newError(CodeInvalidInput, "A tag must not contain control characters.")
		}
		seen[low] = true
	}
	return nil
}

// MergeTags returns the union of tags and updates. If both contain a key, the tag in updates wins.
func MergeTags(tags, updates []Tag) []Tag {
	return append(RemoveTags(tags, updates), updates...)
}

// RemoveTags returns a copy of tags without the keys that appear in toRemove. Keys are
// case-insensitive.
func RemoveTags(tags, toRemove []Tag) []Tag {
	return slices.DeleteFunc(slices.Clone(tags), func(t Tag) bool {
		return slices.ContainsFunc(toRemove, func(r Tag) bool { return strings.EqualFold(t.Key, r.Key) })
	})
}
