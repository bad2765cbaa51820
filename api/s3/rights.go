package s3

import (
	"maps"
	"slices"

	"holdfast/api/rights"
	"holdfast/identity/policy"
)

const apiS3 = "S3"

// Permissions lists the permissions that each operation requires, for the manual.
func (s *Server) Rights() []rights.Row {
	var rows []rights.Row
	for _, r := range routes() {
		for i := range s.needs[r.op] {
			rows = append(rows, s.needs[r.op][i].row(r.op))
		}
	}
	rows = append(rows, rights.Row{API: apiS3, Route: "PreflightRequest", Right: "none: the response depends on the CORS rules", On: scopeNames[ofBucket]})
	rows = append(rows, otherRights...)
	for _, method := range slices.Sorted(maps.Keys(controlRoutes)) {
		r := controlRoutes[method]
		rows = append(rows, rights.Row{API: "S3 Control", Route: r.op, Right: controlAction(r), On: scopeNames[ofBucket]})
	}
	for _, op := range sourceOperations {
		rows = append(rows, rights.Row{API: "Replication", Route: op, Right: "replication source", On: "its buckets"})
	}
	if minio, ok := s.cfg.MinIO.(interface{ Rights() []rights.Row }); ok {
		rows = append(rows, minio.Rights()...)
	}
	return rows
}

var scopeNames = map[scope]string{ofAccount: "own account", ofBucket: "bucket", ofObject: "object", ofWrite: "object", ofSource: "copy source"}

func (n *need) row(op string) rights.Row {
	row := rights.Row{API: apiS3, Route: op, Right: n.action, On: scopeNames[n.of], With: n.with}
	if n.version != "" && n.version != n.action {
		row.Right += ", or " + n.version + " with a version ID"
	}
	if n.own {
		row.On += " in the caller's account"
	}
	return row
}

// conditionalPermissions lists the permissions that depend on more than the request, which
// operationRequirements cannot express.
var otherRights = []rights.Row{
	{API: apiS3, Route: "deletes and retention reductions", Right: policy.BypassGovernanceRetention, On: "object", With: []string{headerLockBypass}},
	{API: apiS3, Route: "CopyObject with tags", Right: policy.GetObjectTagging + " on the source, " + policy.PutObjectTagging, On: "object", With: []string{"X-Amz-Tagging-Directive"}},
	{API: apiS3, Route: "SSE-KMS uploads, including by bucket default", Right: policy.KMSGenerateDataKey, On: "master key", With: []string{headerSSE, "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"}},
	{API: apiS3, Route: "SSE-KMS reads, PutBucketReplication for SSE-KMS objects", Right: policy.KMSDecrypt, On: "master key"},
	{API: apiS3, Route: "PutBucketReplication, PutBucketNotificationConfiguration", Right: "operator approval for the account: `holdfast admin target allow`", On: "target"},
	{API: apiS3, Route: "PutBucketReplication", Right: policy.GetObjectVersion, On: "replicated objects"},
	{API: apiS3, Route: "PutBucketReplication", Right: policy.ReplicateObject + ", " + policy.ReplicateDelete, On: "destination bucket"},
	{API: apiS3, Route: "PutBucketLogging", Right: policy.PutObject + " for the service " + policy.LogDelivery + ", granted by the bucket policy or the ACL `log-delivery-write`", On: "target bucket"},
	{API: apiS3, Route: "PutObject of a replica", Right: "replication source", On: "its buckets", With: []string{headerReplica}},
}
