package s3

import (
	"maps"
	"slices"

	"holdfast/api/permissions"
	"holdfast/api/s3/authz"
	"holdfast/api/s3/params"
	"holdfast/identity/policy"
	"holdfast/object/ciphertext"
)

const apiS3 = "S3"

// Permissions returns the permissions that each operation requires. The result is used to generate
// the tables in the manual.
func (s *Server) Permissions() []permissions.Row {
	var rows []permissions.Row
	for _, r := range routes() {
		for _, n := range s.authorizer.Requirements(r.op) {
			rows = append(rows, permissionRow(&n, r.op))
		}
	}
	rows = append(rows, permissions.Row{API: apiS3, Route: "PreflightRequest", Permission: "none: the response depends on the CORS rules", Resource: scopeNames[authz.ScopeBucket]})
	rows = append(rows, conditionalPermissions...)
	for _, method := range slices.Sorted(maps.Keys(controlRoutes)) {
		r := controlRoutes[method]
		rows = append(rows, permissions.Row{API: "S3 Control", Route: r.op, Permission: controlAction(r), Resource: scopeNames[authz.ScopeBucket]})
	}
	for _, op := range sourceOperations {
		rows = append(rows, permissions.Row{API: "Replication", Route: op, Permission: "replication source", Resource: "its buckets"})
	}
	if minio, ok := s.cfg.MinIO.(interface{ Permissions() []permissions.Row }); ok {
		rows = append(rows, minio.Permissions()...)
	}
	return rows
}

var scopeNames = map[authz.Scope]string{authz.ScopeAccount: "own account", authz.ScopeBucket: "bucket", authz.ScopeObject: "object", authz.ScopeKey: "object", authz.ScopeCopySource: "copy source"}

func permissionRow(requirement *authz.Requirement, op string) permissions.Row {
	row := permissions.Row{API: apiS3, Route: op, Permission: requirement.Action, Resource: scopeNames[requirement.Scope], Headers: requirement.Headers}
	if requirement.VersionAction != "" && requirement.VersionAction != requirement.Action {
		row.Permission += ", or " + requirement.VersionAction + " with a version ID"
	}
	if other := policy.Prerequisite(requirement.Action); other != "" {
		row.Permission += " (through a [wildcard](#wildcards), only with " + other + ")"
	}
	if requirement.OwnerOnly {
		row.Resource += " in the caller's account"
	}
	return row
}

// conditionalPermissions lists the permissions that an authz.Requirement cannot express, because
// they depend on more than the request itself.
var conditionalPermissions = []permissions.Row{
	{API: apiS3, Route: "deletes and retention reductions", Permission: policy.BypassGovernanceRetention, Resource: "object", Headers: []string{headerLockBypass}},
	{API: apiS3, Route: "CopyObject with tags", Permission: policy.GetObjectTagging + " on the source, " + policy.PutObjectTagging, Resource: "object", Headers: []string{"X-Amz-Tagging-Directive"}},
	{API: apiS3, Route: "SSE-KMS uploads, including by bucket default, and UpdateObjectEncryption", Permission: policy.KMSGenerateDataKey, Resource: "master key", Headers: []string{params.HeaderSSE, "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"}},
	{API: apiS3, Route: "SSE-KMS reads, UpdateObjectEncryption, PutBucketReplication for SSE-KMS objects", Permission: policy.KMSDecrypt, Resource: "master key"},
	{API: apiS3, Route: "PutBucketReplication, PutBucketNotificationConfiguration", Permission: "operator approval for the account: `holdfast admin target allow`", Resource: "target"},
	{API: apiS3, Route: "PutBucketReplication", Permission: policy.GetObjectVersion, Resource: "replicated objects"},
	{API: apiS3, Route: "PutBucketReplication", Permission: policy.ReplicateObject + ", " + policy.ReplicateDelete, Resource: "destination bucket"},
	{API: apiS3, Route: "PutBucketLogging", Permission: policy.PutObject + " for the service " + policy.LogDelivery + ", granted by the bucket policy or the ACL `log-delivery-write`", Resource: "target bucket, when logs are delivered"},
	{API: apiS3, Route: "PutObject of a replica", Permission: "replication source", Resource: "its buckets", Headers: []string{headerReplica}},
	{API: apiS3, Route: "GetObject, HeadObject and PutObject of SSE-C ciphertext", Permission: "root user of the bucket's account, without a session or a key policy", Resource: "object", Headers: []string{ciphertext.Header}},
}
