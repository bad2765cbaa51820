package importer

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"holdfast/identity/policy"
)

// importedPolicy is a MinIO policy that has been converted for import.
type importedPolicy struct {
	translatedPolicy
	remarks []string
}

func (p *importedPolicy) notes() []string { return append(p.translatedPolicy.notes(), p.remarks...) }

// convertForImport translates a MinIO policy and adds the tagging permissions that MinIO does not
// check. In MinIO, s3:PutObject is enough to upload an object with tags, and s3:GetObject is enough
// to copy the tags of an object. The added statements apply only to uploads and copies, so they do
// not allow reading or changing the tags of existing objects.
func convertForImport(doc []byte, isBucketPolicy bool) importedPolicy {
	p := importedPolicy{translatedPolicy: translateMinIOPolicy(doc, isBucketPolicy)}
	top, statements := decodeStatements(p.text)
	if allowsWithout(statements, policy.DeleteObject, policy.DeleteObjectVersion) {
		p.remarks = append(p.remarks, "deleting a specific version requires s3:DeleteObjectVersion here, which was not added")
	}
	if slices.ContainsFunc(statements, func(s statement) bool {
		return s["Effect"] == "Deny" && s.matches(policy.PutObjectTagging) && !s.matches(policy.PutObject)
	}) {
		p.remarks = append(p.remarks, "denying s3:PutObjectTagging also denies uploads with tags here")
	}
	added := uploadTagStatements(statements, isBucketPolicy)
	if len(added) == 0 {
		return p
	}
	top["Statement"] = slices.Concat(statements, added)
	text, _ := json.Marshal(top) // cannot fail: the value came from JSON
	limit := policy.MaxManaged
	if isBucketPolicy {
		limit = policy.MaxBucket
	}
	if len(text) > limit {
		p.remarks = append(p.remarks, "uploads and copies with tags are denied, because the policy is too large to add s3:PutObjectTagging")
		return p
	}
	p.text, p.added = string(text), append(p.added, "tags on uploads and copies")
	return p
}

// statement is a decoded policy statement.
type statement map[string]any

// decodeStatements decodes a policy and returns its statements. Both results are nil if doc is not
// a JSON object.
func decodeStatements(doc string) (top map[string]any, statements []statement) {
	decoder := json.NewDecoder(strings.NewReader(doc))
	decoder.UseNumber()
	if decoder.Decode(&top) != nil {
		return nil, nil
	}
	list, ok := top["Statement"].([]any)
	if !ok {
		list = []any{top["Statement"]}
	}
	for _, v := range list {
		s, _ := v.(map[string]any)
		statements = append(statements, s)
	}
	return top, statements
}

// matches reports whether the statement applies to an action.
func (s statement) matches(action string) bool {
	if excluded, ok := s["NotAction"]; ok {
		return !matchesAction(toStrings(excluded), action)
	}
	return matchesAction(toStrings(s["Action"]), action)
}

// allowsWithout reports whether any of the statements allows action without also allowing other.
func allowsWithout(statements []statement, action, other string) bool {
	return slices.ContainsFunc(statements, func(s statement) bool { return s["Effect"] == "Allow" && s.matches(action) && !s.matches(other) })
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
			resources = append(resources, toStrings(s["Resource"])...)
		} else {
			resources = append(resources, s3ARN+"*")
		}
	}
	if len(resources) == 0 {
		return added
	}
	s := statement{"Effect": "Allow", "Resource": union(resources, nil)}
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
