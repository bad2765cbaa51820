package miniopolicy

import (
	"maps"
	"slices"

	"holdfast/identity/policy"
)

// addUploadTags adds the tagging permissions that MinIO does not check. In MinIO, s3:PutObject is
// enough to upload an object with tags, and s3:GetObject is enough to copy the tags of an object.
// The added statements apply only to uploads and copies, so they do not allow reading or changing
// the tags of existing objects.
func (t *translator) addUploadTags() {
	if slices.ContainsFunc(t.statements, func(s statement) bool {
		return s["Effect"] == "Deny" && s.matches(policy.PutObjectTagging) && !s.matches(policy.PutObject)
	}) {
		t.notes = append(t.notes, "denying s3:PutObjectTagging also denies uploads with tags here")
	}
	added := uploadTagStatements(t.statements, t.use == ImportedBucket)
	if len(added) == 0 {
		return
	}
	limit := MaxSize
	if t.use == ImportedBucket {
		limit = policy.MaxBucket
	}
	text, statements := t.encode(), t.statements
	t.statements, t.changed = slices.Concat(statements, added), true
	if len(t.encode()) > limit {
		t.text, t.statements = text, statements
		t.notes = append(t.notes, "uploads and copies with tags are denied, because the policy is too large to add s3:PutObjectTagging")
		return
	}
	t.added = append(t.added, "tags on uploads and copies")
}

// allowsWithout reports whether any of the statements allows action without also allowing other.
func allowsWithout(statements []statement, action, other string) bool {
	return slices.ContainsFunc(statements, func(s statement) bool { return s.allows(action) && !s.matches(other) })
}

// uploadTagStatements returns the statements that allow tags on uploads and copies. The condition
// key s3:ObjectCreationOperation is set only for those requests, and they also need s3:PutObject
// and, for copies, s3:GetObject. A user policy therefore needs only one statement, with no further
// conditions. A bucket policy needs one for each original statement, to preserve that statement's
// principals and conditions.
func uploadTagStatements(statements []statement, isBucketPolicy bool) (added []statement) {
	var resources []string
	for _, s := range statements {
		one := []statement{s}
		uploads := allowsWithout(one, policy.PutObject, policy.PutObjectTagging)
		// Ignore copies for bucket policies. MinIO applies these policies only to anonymous
		// clients, which cannot copy objects.
		if !uploads && (isBucketPolicy || !allowsWithout(one, policy.GetObject, policy.GetObjectTagging)) {
			continue
		}
		if isBucketPolicy {
			added = append(added, limitToUploads(s, policy.PutObjectTagging))
		} else if s["Resource"] != nil {
			resources = append(resources, Strings(s["Resource"])...)
		} else {
			resources = append(resources, s3ARN+"*")
		}
	}
	if len(resources) == 0 {
		return added
	}
	s := statement{"Effect": "Allow", "Resource": sortedSet(resources)}
	return []statement{limitToUploads(s, policy.PutObjectTagging, policy.GetObjectTagging, policy.GetObjectVersionTagging)}
}

// limitToUploads returns a copy of s that allows the given actions during uploads and copies.
func limitToUploads(s statement, actions ...string) statement {
	s = maps.Clone(s)
	delete(s, "Sid")
	delete(s, "NotAction")
	conditions, null := map[string]any{}, map[string]any{"s3:ObjectCreationOperation": "false"}
	if original, ok := s["Condition"].(map[string]any); ok {
		maps.Copy(conditions, original)
	}
	if original, ok := conditions["Null"].(map[string]any); ok {
		maps.Copy(null, original)
	}
	conditions["Null"] = null
	s["Action"], s["Condition"] = actions, conditions
	return s
}
