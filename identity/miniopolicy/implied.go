package miniopolicy

import (
	"slices"
	"strings"

	"holdfast/identity/policy"
)

// An implication specifies that MinIO checks one action for requests that require another action in
// Holdfast.
type implication struct {
	minio, here string
	// grants reports whether the translation allows the second action along with the first. It
	// always denies the second action along with the first.
	grants bool
	// literal restricts the implication to statements that list the first action without a wildcard.
	literal bool
}

// versionActions lists the actions that MinIO also accepts for requests with a version ID.
// Permission to delete versions is never implied, because some MinIO releases and forks require
// s3:DeleteObjectVersion.
var versionActions = []implication{
	{minio: policy.GetObject, here: policy.GetObjectVersion, grants: true},
	{minio: policy.GetObjectTagging, here: policy.GetObjectVersionTagging, grants: true},
	{minio: policy.PutObjectTagging, here: policy.PutObjectVersionTagging, grants: true},
	{minio: policy.DeleteObjectTagging, here: policy.DeleteObjectVersionTagging, grants: true},
	{minio: policy.ListBucket, here: policy.ListBucketVersions, grants: true},
	{minio: policy.DeleteObject, here: policy.DeleteObjectVersion},
}

// otherImpliedActions lists the remaining implications. MinIO authorizes ACL requests with the
// actions for bucket policies. The ACL actions are never granted, because an ACL has no effect in
// MinIO, but can make data public in Holdfast.
var otherImpliedActions = []implication{
	{minio: policy.GetObjectVersion, here: policy.GetObject, grants: true, literal: true},
	{minio: policy.GetBucketPolicy, here: policy.GetBucketAcl},
	{minio: policy.GetBucketPolicy, here: policy.GetObjectAcl},
	{minio: policy.GetBucketPolicy, here: policy.GetObjectVersionAcl},
	{minio: policy.PutBucketPolicy, here: policy.PutBucketAcl},
	{minio: policy.PutBucketPolicy, here: policy.PutObjectAcl},
	{minio: policy.PutBucketPolicy, here: policy.PutObjectVersionAcl},
}

// dependentActions lists the actions that allow nothing in MinIO without a second action.
var dependentActions = []struct{ action, requires string }{
	{policy.DeleteObjectVersion, policy.DeleteObject},
	{policy.GetObjectVersionTagging, policy.GetObjectTagging},
	{policy.PutObjectVersionTagging, policy.PutObjectTagging},
	{policy.DeleteObjectVersionTagging, policy.DeleteObjectTagging},
}

// allows reports whether any statement allows the action.
func (t *translator) allows(action string) bool {
	return slices.ContainsFunc(t.statements, func(s statement) bool { return s.allows(action) })
}

// removeIneffectiveActions removes the dependent actions from the Allow statements of a policy that
// lacks the second action. It removes a statement that has no other action.
func (t *translator) removeIneffectiveActions() {
	for _, d := range dependentActions {
		if !t.allows(d.action) || t.allows(d.requires) {
			continue
		}
		t.statements = slices.DeleteFunc(t.statements, func(s statement) bool {
			actions := Strings(s["Action"])
			if s["Effect"] != "Allow" || !slices.Contains(actions, d.action) {
				return false
			}
			actions = slices.DeleteFunc(actions, func(a string) bool { return a == d.action })
			s["Action"], t.changed = actions, true
			return len(actions) == 0
		})
	}
}

// addImplied adds the actions and resources that MinIO treats as implied to all statements,
// including Deny statements.
func (t *translator) addImplied(implications []implication) {
	for _, s := range t.statements {
		t.addImpliedActions(s, implications)
		actions := Strings(s["Action"])
		if len(actions) == 0 || slices.ContainsFunc(actions, policy.MatchesBucketAction) {
			t.addBucketResources(s)
		}
	}
}

func (t *translator) addImpliedActions(s statement, implications []implication) {
	for _, element := range []string{"Action", "NotAction"} {
		widens := (s["Effect"] == "Allow") == (element == "Action") // whether extending the list grants more access
		list := Strings(s[element])
		var added []string
		for _, i := range implications {
			listed := slices.Contains(list, i.minio) || !i.literal && MatchesAction(list, i.minio)
			if listed && !MatchesAction(list, i.here) && (i.grants || !widens) {
				added = append(added, i.here)
			}
		}
		t.extend(s, element, added)
	}
}

// addBucketResources adds BUCKET for each resource of the form BUCKET/*, which in MinIO's user
// policies also covers the bucket itself.
func (t *translator) addBucketResources(s statement) {
	for _, element := range []string{"Resource", "NotResource"} {
		widens := (s["Effect"] == "Allow") == (element == "Resource")
		list := Strings(s[element])
		if slices.Contains(list, "*") || slices.Contains(list, s3ARN+"*") {
			continue
		}
		var added []string
		for _, resource := range list {
			bucket, exact := bucketResource(resource)
			if bucket != "" && (exact || !widens) && !slices.Contains(list, bucket) && !slices.Contains(added, bucket) {
				added = append(added, bucket)
			}
		}
		t.extend(s, element, added)
	}
}

// extend appends entries to an element of a statement.
func (t *translator) extend(s statement, element string, entries []string) {
	if len(entries) > 0 {
		s[element], t.changed = append(Strings(s[element]), entries...), true
	}
}

const s3ARN = "arn:aws:s3:::"

// bucketResource returns the bucket ARN for a resource of the form BUCKET/*, or "" for any other
// resource.
//
// The exact result is false if the bucket name has a wildcard in the middle. Such a wildcard can
// match a slash, so the returned ARN could match objects that the original resource does not.
func bucketResource(resource string) (bucket string, exact bool) {
	text, ok := strings.CutPrefix(resource, s3ARN)
	name, all := strings.CutSuffix(strings.TrimRight(text, "*"), "/")
	if !ok || !all || name == "" || strings.Contains(name, "/") {
		return "", false
	}
	fixed := strings.ReplaceAll(strings.TrimSuffix(name, "*"), "${aws:username}", "")
	return s3ARN + name, !strings.ContainsAny(fixed, "*?$")
}
