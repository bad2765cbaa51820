package policy

import "strings"

// resource is one entry of Resource or NotResource.
type resource struct {
	text string
	all  bool // "*"
	s3   bool // whether the ARN starts with arn:aws:s3:::; if so, only the rest field is used
	head [5]pattern
	rest pattern

	reads []string // condition keys that the rest pattern uses as variables
}

// matches reports whether the entry matches the request's resource. A wildcard in the last part of
// an ARN matches any characters, including colons and slashes. A wildcard in another part matches
// only within that part.
func (r *resource) matches(e *env) (match, resolved bool) {
	switch {
	case r.all:
		return true, true
	case r.s3:
		if len(e.resource) == 0 {
			return false, true
		}
		return r.rest.matches(e, e.resource)
	}
	text := e.arn
	for i := range r.head {
		part, after, ok := strings.Cut(text, ":")
		if !ok || !matchTokens(r.head[i].tokens, part) {
			return false, true
		}
		text = after
	}
	return r.rest.matches(e, text)
}

// parseResource compiles one resource. The allowVariables parameter specifies whether the policy's
// version supports variables.
func (r Rules) parseResource(text string, allowVariables bool) (resource, error) {
	s := resource{text: text}
	if text == "*" && r.Kind != Bucket {
		s.all = true
		return s, nil
	}
	part, ok := splitARN(text, allowVariables)
	if !ok || part[0] != "arn" || part[2] == "" || part[5] == "" {
		return s, r.newError(faultResource, text, r.resourceHint(text))
	}
	if part[1] != "aws" && part[1] != "*" {
		return s, r.resourceError(`Partition "`+part[1]+`" is not valid for resource "`+text+`".`, text)
	}
	rest, err := r.rewriteVariables(part[5])
	if err != nil {
		return s, err
	}
	if s.rest, err = parsePattern(rest, true, allowVariables); err != nil {
		return s, r.newError(faultResource, text, "Resource "+quoted(text)+": "+err.Error())
	}
	s.reads = variableKeys(s.rest)
	if part[2] == "s3" && part[1] == "aws" {
		if part[3] != "" || part[4] != "" {
			return s, r.resourceError("Resource "+text+" can not contain region information.", text)
		}
		s.s3 = true
		if r.Kind == Bucket && (r.Strict || r.Dialect != MinIO) && !s.canMatchBucket(r.Bucket) {
			return s, r.newError(faultResource, text, r.resourceHint(text))
		}
		return s, nil
	}
	if r.Kind == Bucket {
		return s, r.newError(faultResource, text, r.resourceHint(text))
	}
	for i := range s.head {
		// Variables are allowed only in the last part of the ARN.
		if s.head[i], err = parsePattern(part[i], true, allowVariables); err != nil || s.head[i].dynamic {
			return s, r.newError(faultResource, text, "Resource "+quoted(text)+": variables are only allowed in the last part of an ARN")
		}
	}
	return s, nil
}

// resourceHint returns a message that describes the valid resources.
func (r Rules) resourceHint(text string) string {
	if r.Kind != Bucket {
		return `Resource must be "*" or an ARN such as ` + quoted(s3Prefix+"BUCKET/*")
	}
	return "Resource " + quoted(text) + " is not in this bucket: it must be " + quoted(s3Prefix+r.Bucket) + " for the bucket, or start with " +
		quoted(s3Prefix+r.Bucket+"/") + " for objects"
}

// resourceError returns an error for an invalid resource. The error has S3's generic message for a
// bucket policy, and the given message for any other policy.
func (r Rules) resourceError(message, text string) error {
	if r.Kind == Bucket {
		return r.newError(faultResource, text, r.resourceHint(text))
	}
	return &Error{Code: CodeMalformedPolicyDocument, Message: truncate(message), Cause: r.resourceHint(text)}
}

// canMatchBucket reports whether an S3 resource can match the bucket or an object in it.
func (r *resource) canMatchBucket(bucket string) bool {
	return r.rest.canMatch(bucket) || r.rest.canMatchPrefix(bucket+"/")
}
