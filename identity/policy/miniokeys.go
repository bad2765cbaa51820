package policy

import (
	"cmp"
	"slices"
	"strings"
)

// A condition key can have another value in MinIO than on AWS, and one request can be subject to
// policies of both dialects. MinIO's dialect therefore compiles its keys to names with a prefix.
const (
	// MinIOKeyPrefix marks the entries of Request.Keys that hold MinIO's value of a key. Unlike on
	// AWS, most S3 keys apply to all actions, and the name of a tag is case-sensitive.
	MinIOKeyPrefix = "minio:"
	// minioVariablePrefix marks a key that is used as a variable, where an empty value counts as
	// missing.
	minioVariablePrefix = "minio-variable:"
)

// UnknownClaim is the value of a token's claim that the session did not record. Like
// UnknownAddress, it satisfies Deny statements and no Allow statement.
const UnknownClaim = "\x00unknown"

// SessionClaims lists the claims of a token that a session without a role provides as jwt: keys in
// all dialects.
var SessionClaims = []string{"sub", "aud", "azp", "iss", "preferred_username", "upn", "email", "name", "given_name", "family_name"}

// MinIOClaims lists the claims of a token that MinIO provides as condition keys. The claims userid
// and username replace the aws: keys with these names.
var MinIOClaims = []string{
	"address", "aud", "birthdate", "client_id", "email", "family_name", "gender", "given_name", "groups", "iss", "jti", "middle_name",
	"name", "nickname", "phone_number", "picture", "preferred_username", "profile", "scope", "sub", "upn", "userid", "username", "website",
}

// minioKeyTraits is a set of properties of one of MinIO's condition keys.
type minioKeyTraits uint8

const (
	sameAsAWS    minioKeyTraits = 1 << iota // needs no prefix
	isVariable                              // MinIO substitutes ${KEY}
	neverMissing                            // is an empty string if the request has no value
	// forgeable is set if MinIO's value can misrepresent the request, as an encoded copy source
	// does. The first pass uses AWS's value, and the second pass uses MinIO's.
	forgeable
	minioOnly   // has no value in the other dialects
	unsupported // rejected in new documents, and unknown in stored documents
)

type minioKey struct {
	spelling string // MinIO rejects any other case
	traits   minioKeyTraits
}

// minioKeys maps the lower-case names of all condition keys of MinIO to their descriptions.
var minioKeys = func() map[string]minioKey {
	all := map[string]minioKey{}
	add := func(traits minioKeyTraits, names ...string) {
		for _, name := range names {
			all[strings.ToLower(name)] = minioKey{name, traits}
		}
	}
	add(isVariable|sameAsAWS, "aws:CurrentTime", "aws:EpochTime", "aws:SecureTransport", "aws:SourceIp", "ldap:user",
		"s3:signatureAge", "s3:x-amz-content-sha256", "s3:LocationConstraint")
	add(isVariable|neverMissing, "aws:Referer", "aws:UserAgent", "aws:principaltype", "aws:userid", "aws:username", "ldap:username",
		"s3:authType", "s3:signatureversion")
	add(isVariable, "ldap:groups")
	add(isVariable|minioOnly, "aws:groups")
	for _, claim := range MinIOClaims {
		if slices.Contains(SessionClaims, claim) {
			add(isVariable, "jwt:"+claim)
		} else {
			add(isVariable|minioOnly, "jwt:"+claim)
		}
	}
	add(neverMissing, "s3:versionid")
	add(0, "s3:delimiter", "s3:max-keys", "s3:prefix", "s3:object-lock-mode",
		"s3:object-lock-retain-until-date", "s3:x-amz-metadata-directive",
		"s3:x-amz-server-side-encryption", "s3:x-amz-server-side-encryption-aws-kms-key-id",
		"s3:x-amz-server-side-encryption-customer-algorithm", "s3:x-amz-storage-class")
	add(forgeable, "s3:ExistingObjectTag", "s3:RequestObjectTag", "s3:RequestObjectTagKeys", "s3:x-amz-copy-source",
		"s3:object-lock-legal-hold", "s3:object-lock-remaining-retention-days")
	add(unsupported, "sts:DurationSeconds", "svc:DurationSeconds")
	return all
}()

// findMinIOKey returns the description of a lower-case key, which may end with the name of a tag.
func findMinIOKey(key string) minioKey {
	name, _, _ := strings.Cut(key, "/")
	return minioKeys[name]
}

// useMinIOKey gives c MinIO's meaning if MinIO accepts its key. Other conditions keep the meaning
// that they have on AWS, and so does a comparison of aws:userid with IAM's unique IDs.
func (c *condition) useMinIOKey(values node) {
	k := findMinIOKey(c.key)
	tag, known := strings.CutPrefix(c.keyText, k.spelling)
	texts, _ := values.texts(jsonString)
	c.minio = known && k.spelling != "" && (c.key != "aws:userid" || !slices.ContainsFunc(texts, isUniqueID))
	if c.minio && k.traits&sameAsAWS == 0 {
		c.key = MinIOKeyPrefix + strings.ToLower(k.spelling) + tag
	}
}

func isUniqueID(text string) bool {
	const minLen = 16 // of IAM's unique IDs
	return len(text) >= minLen && (strings.HasPrefix(text, "AIDA") || strings.HasPrefix(text, "AROA"))
}

// globalKeys lists the aws: keys that can have a value, except for those in minioKeys and
// restrictingKeys.
var globalKeys = []string{
	"aws:federatedprovider", "aws:multifactorauthpresent", "aws:principalisawsservice", "aws:principalservicename", "aws:principaltag",
	"aws:requestedregion", "aws:requesttag", "aws:resourceaccount", "aws:resourcetag", "aws:tagkeys", "aws:tokenissuetime", "aws:viaawsservice",
}

// isMisspelledKey reports whether a lower-case key has a prefix that MinIO uses, but is unknown.
func isMisspelledKey(key string) bool {
	name, _, _ := strings.Cut(key, "/")
	service, claim, _ := strings.Cut(name, ":")
	_, isS3Key := conditionKeyGroup(key)
	known := isS3Key || findMinIOKey(key).spelling != "" || restrictingKeys[key] || slices.Contains(globalKeys, name) ||
		service == "jwt" && slices.Contains(SessionClaims, claim)
	return !known && slices.Contains([]string{"aws", "jwt", "ldap", "s3", "svc"}, service)
}

// unusableKeyHint explains why one of MinIO's keys would never match in a new document. It returns
// "" if the key is usable.
func (r Rules) unusableKeyHint(key string) string {
	key = baseKey(key)
	switch {
	case r.Kind == Trust:
	case findMinIOKey(key).traits&unsupported != 0:
		return "a policy cannot limit the lifetime of sessions or access keys; remove the condition"
	case key == "s3:locationconstraint" && r.Dialect == MinIO:
		return "MinIO does not compare it with the location that a user requests; remove the condition"
	case findMinIOKey(key).traits&minioOnly != 0 && r.Dialect != MinIO:
		return "it has a value only in MinIO's dialect; create the policy with mc in MinIO mode"
	}
	return ""
}

// baseKey returns a key without the prefixes of MinIO's dialect.
func baseKey(key string) string {
	return strings.TrimPrefix(strings.TrimPrefix(key, MinIOKeyPrefix), minioVariablePrefix)
}

// rewriteVariables prepares a pattern in MinIO's dialect for parsePattern. It adds the prefix to the
// variables that MinIO substitutes, and escapes the text that MinIO takes literally. Variables for
// keys that MinIO lacks keep their meaning. A new document must not have a variable that only AWS
// would substitute.
func (r Rules) rewriteVariables(text string) (string, error) {
	if r.Dialect != MinIO {
		return text, nil
	}
	var b strings.Builder
	for {
		before, after, found := strings.Cut(text, "${")
		if b.WriteString(before); !found {
			return b.String(), nil
		}
		candidate, _, _ := strings.Cut(after, "${")
		t, _, err := parseVariable("${" + candidate)
		k := findMinIOKey(t.key)
		switch substituted := k.traits&isVariable != 0 && strings.HasPrefix(after, k.spelling+"}"); {
		case k.spelling != "" && !substituted && r.Strict:
			name, _, _ := strings.Cut(after, "}")
			return "", r.newError(faultSyntax, "", "MinIO does not substitute "+quoted("${"+name+"}")+
				"; its variables are case-sensitive and have no default, as in ${aws:username}")
		case err != nil, k.spelling != "" && !substituted && !r.allVariables:
			b.WriteString("${$}{")
		case substituted && k.traits&sameAsAWS == 0:
			b.WriteString("${" + minioVariablePrefix)
		default:
			b.WriteString("${")
		}
		text = after
	}
}

// requestKeys returns the entries of Request.Keys from which a compiled key takes its value.
func requestKeys(key string) []string {
	switch base := baseKey(key); base {
	case key:
		return []string{key}
	case "aws:username", "ldap:username":
		return []string{base, "ldap:username", MinIOKeyPrefix + "jwt:username"}
	case "aws:userid":
		return []string{base, "ldap:user", MinIOKeyPrefix + "jwt:userid"}
	case "aws:groups", "jwt:groups", "ldap:groups":
		return []string{base, "ldap:groups", MinIOKeyPrefix + "jwt:groups"}
	default:
		return []string{strings.ToLower(base), MinIOKeyPrefix + base}
	}
}

// lookupMinIOKey returns the values of a key that has a prefix of MinIO's dialect.
func (e *env) lookupMinIOKey(key string) []string {
	base := baseKey(key)
	traits := findMinIOKey(base).traits
	values := e.minioValues(base, traits)
	switch variable := strings.HasPrefix(key, minioVariablePrefix); {
	case variable && len(values) == 1 && values[0] == "":
		return nil
	case !variable && len(values) == 0 && traits&neverMissing != 0:
		return e.derived("")
	}
	return values
}

// minioValues returns the values that a key has in MinIO. MinIO ignores the service in a key, so
// aws:username and ldap:username are the same, as are the three keys for groups.
func (e *env) minioValues(key string, traits minioKeyTraits) []string {
	firstOf := func(a, b []string) []string {
		if len(a) > 0 {
			return a
		}
		return b
	}
	name := cmp.Or(e.Principal.Username, e.Principal.Name, e.Principal.ID)
	switch key {
	case "aws:username", "ldap:username":
		return firstOf(e.Keys["ldap:username"], firstOf(e.Keys[MinIOKeyPrefix+"jwt:username"], e.derived(name)))
	case "aws:userid":
		return firstOf(e.Keys["ldap:user"], firstOf(e.Keys[MinIOKeyPrefix+"jwt:userid"], e.derived(name)))
	case "aws:groups", "jwt:groups", "ldap:groups":
		return firstOf(e.Keys[MinIOKeyPrefix+"jwt:groups"], e.Keys["ldap:groups"])
	case "aws:principaltype":
		if t := e.Principal.Type; t == Federated || t == User && e.Principal.Delegated {
			return e.derived(AssumedRole.String())
		}
		return e.derived(e.Principal.Type.String())
	}
	if values, ok := e.Keys[MinIOKeyPrefix+key]; ok && (e.secondPass || traits&forgeable == 0) {
		return values
	}
	return e.Keys[strings.ToLower(key)]
}

// isUnknownMinIOKey reports whether key belongs to MinIO's dialect, and its value cannot be
// determined. For a variable with several values, MinIO would use an arbitrary one.
func (e *env) isUnknownMinIOKey(key string) bool {
	if baseKey(key) == key {
		return false
	}
	values := e.lookupMinIOKey(key)
	return findMinIOKey(baseKey(key)).traits&unsupported != 0 || slices.Contains(values, UnknownClaim) ||
		len(values) > 1 && strings.HasPrefix(key, minioVariablePrefix)
}

// evaluateNegationInMinIO evaluates a negated operator by MinIO's rules. The negation includes the
// set qualifier, and a number or date must be present and valid.
func (c *condition) evaluateNegationInMinIO(e *env, have []string) bool {
	valid := true
	if c.class == classNumeric {
		_, valid = parseNumber(cmp.Or(have...))
	} else if c.class == classDate {
		_, valid = parseDate(cmp.Or(have...))
	}
	positive := *c
	positive.negate = false
	return valid && !positive.evaluate(e)
}
