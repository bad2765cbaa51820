package miniopolicy

import (
	"slices"

	"holdfast/identity/policy"
)

// addUploadTags adds the tagging permissions that MinIO does not check. In MinIO, s3:PutObject is
// enough to upload an object with tags, and s3:GetObject is enough to copy the tags of an object.
//
// The condition key s3:ObjectCreationOperation is set only for those requests, so the added
// statement does not apply to the tags of existing objects. It is omitted if it does not fit.
func (t *translator) addUploadTags() {
	var resources []string
	for _, s := range t.statements {
		one := []statement{s}
		switch {
		case !allowsWithout(one, policy.PutObject, policy.PutObjectTagging) && !allowsWithout(one, policy.GetObject, policy.GetObjectTagging):
		case s["Resource"] != nil:
			resources = append(resources, Strings(s["Resource"])...)
		default:
			resources = append(resources, s3ARN+"*")
		}
	}
	if len(resources) == 0 {
		return
	}
	text, statements := t.encode(), t.statements
	t.statements, t.changed = append(t.statements, statement{
		"Effect": "Allow", "Action": []string{policy.PutObjectTagging, policy.GetObjectTagging, policy.GetObjectVersionTagging},
		"Resource": sortedSet(resources), "Condition": map[string]any{"Null": map[string]any{"s3:ObjectCreationOperation": "false"}},
	}), true
	if len(t.encode()) > MaxSize {
		t.text, t.statements = text, statements
	}
}

// allowsWithout reports whether any of the statements allows action without also allowing other.
func allowsWithout(statements []statement, action, other string) bool {
	return slices.ContainsFunc(statements, func(s statement) bool { return s.allows(action) && !s.matches(other) })
}
