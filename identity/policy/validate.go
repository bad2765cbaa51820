package policy

import (
	"slices"
	"strings"
)

// validateAction checks the syntax of an action. For bucket and trust policies, it also checks that
// the action is valid in that kind of policy.
func (r Rules) validateAction(a action) error {
	switch {
	case r.Kind == Bucket:
		if !matchesS3Action(a) && (r.Dialect != MinIO || !isMinIOAction(a.text)) {
			return r.newError(faultAction, a.text, "S3 has no action "+quoted(a.text)+"; use an action such as s3:GetObject, s3:Get* or s3:*")
		}
		return nil
	case strings.Count(a.text, ":") > 1:
		return &Error{CodeMalformedPolicyDocument, "Actions/Condition can contain only one colon.", "Action is " + quoted(a.text)}
	case !isValidAction(a.text):
		return r.newError(faultAction, a.text, "Action is "+quoted(a.text)+`; it must be "*" or start with a service prefix, as in s3:GetObject`)
	}
	vendor, _, _ := strings.Cut(a.text, ":")
	if a.text != "*" && strings.Trim(vendor, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-.") != "" {
		return &Error{CodeMalformedPolicyDocument, "Vendor " + truncate(vendor) + " is not valid", "Action is " + quoted(a.text)}
	}
	if r.Kind == Trust && !strings.EqualFold(vendor, "sts") {
		return &Error{CodeMalformedPolicyDocument, "AssumeRole policy may only specify STS AssumeRole actions.", "Action is " + quoted(a.text) + "; the allowed actions are sts:AssumeRole, sts:AssumeRoleWithWebIdentity and sts:TagSession"}
	}
	return nil
}

// matchesS3Action reports whether the pattern matches at least one S3 action.
func matchesS3Action(a action) bool {
	vendor, _, ok := strings.Cut(a.text, ":")
	if a.text != "*" && (!ok || !strings.EqualFold(vendor, "s3")) {
		return false
	}
	return slices.ContainsFunc(s3Actions, func(known s3Action) bool { return matchTokens(a.pattern.tokens, known.lowerName) })
}

// validateApplicability performs the checks that S3 applies to a new bucket policy. Each action
// must apply to one of the statement's resources, and each S3 condition key must apply to one of
// the statement's actions.
func (r Rules) validateApplicability(s *statement) error {
	if s.notAction || s.notResource {
		return nil
	}
	var levels resourceLevel
	for i := range s.resources {
		if s.resources[i].rest.canMatch(r.Bucket) {
			levels |= onBucket
		}
		if s.resources[i].rest.canMatchPrefix(r.Bucket + "/") {
			levels |= onObject
		}
	}
	var keys keySet
	for _, a := range s.actions {
		var needs resourceLevel
		applies := false
		for _, k := range s3Actions {
			if !matchTokens(a.pattern.tokens, k.lowerName) {
				continue
			}
			needs |= k.level
			if k.level&levels != 0 {
				applies = true
				keys |= k.keys
			}
		}
		if !applies && (needs != onAccount || r.Dialect != MinIO) {
			return r.newError(faultActionApplies, a.text, r.resourceLevelHint(a.text, needs))
		}
	}
	for i := range s.conditions {
		if group, ok := conditionKeyGroup(s.conditions[i].key); ok && !s.conditions[i].minio && group&(keys|keysAll) == 0 {
			return r.newError(faultKeyApplies, s.conditions[i].keyText, "Condition: no action in the statement supports the key "+quoted(s.conditions[i].keyText)+"; move it to a separate statement")
		}
	}
	return nil
}

// resourceLevelHint returns a message that explains which type of resource the action requires.
func (r Rules) resourceLevelHint(action string, required resourceLevel) string {
	switch required {
	case onBucket:
		return action + " applies to the bucket: Resource must include " + quoted(s3Prefix+r.Bucket)
	case onObject:
		return action + " applies to objects: Resource must include " + quoted(s3Prefix+r.Bucket+"/*")
	}
	return action + " applies to the account, so a bucket policy cannot allow or deny it"
}

// conditionKeyHint returns a message that explains why a condition key is invalid.
func (r Rules) conditionKeyHint(name string) string {
	if r.Kind != Bucket {
		return quoted(name) + " must start with a service prefix, as in aws:SourceIp"
	}
	return "S3 has no condition key " + quoted(name) + "; use a global or S3 condition key, such as aws:SourceIp or s3:prefix"
}

// isValidConditionKey reports whether a lower-case condition key is allowed in the document. Bucket
// policies accept all aws: keys and known S3 keys. Other policies accept any key with a service
// prefix.
func (r Rules) isValidConditionKey(key string) bool {
	vendor, name, ok := strings.Cut(key, ":")
	if !ok || vendor == "" || name == "" {
		return false
	}
	if r.Kind != Bucket || vendor == "aws" {
		return true
	}
	_, ok = conditionKeyGroup(key)
	return ok
}

// conditionKeyGroup returns the group of an S3 condition key.
func conditionKeyGroup(key string) (keySet, bool) {
	if front, tag, ok := strings.Cut(key, "/"); ok {
		if tag == "" {
			return 0, false
		}
		key = front + "/"
	}
	g, ok := s3Keys[key]
	return g, ok
}
