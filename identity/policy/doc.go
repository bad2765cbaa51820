// Package policy parses and evaluates access policies in the AWS policy language. It supports
// identity, bucket, session and trust policies.
//
// Terms:
//
//   - Policy: a document that is compiled once by Compile and then shared by any number of
//     requests.
//   - Statement: one rule of a policy, with its principals, actions, resources and conditions.
//   - Dialect: the meaning of a document, which is AWS's, MinIO's or both. This comment describes
//     AWS's. The differences are in dialect.go, minioactions.go and miniokeys.go.
//   - Request: a principal, an action and a resource, with the request's condition keys and time.
//   - Policies: all policies that apply to one request.
//   - Decision: allow, explicit deny or implicit deny, with the statement that caused it.
//
// Invariants:
//
//   - The package does no I/O and does not read the clock. The same Request and Policies always
//     yield the same Decision.
//   - A document with an unknown element or operator, a duplicate key or an unterminated variable
//     is rejected when it is stored. Evaluation never ignores part of a document.
//   - A Deny statement overrides all Allow statements, with one exception: the root user of the
//     account that owns a bucket can always get, put and delete the bucket policy.
//   - A condition key that is missing from the request matches nothing. As on AWS, positive
//     operators are then false, while negated and IfExists operators are true. A variable with no
//     value and no default matches nothing.
//   - Wildcard matching takes at most len(pattern) * len(text) steps and does not recurse.
//   - The principals of a new document are identified by unique ID (Rules.IDs). If a user is
//     deleted and a new user is created with the same name, the document's statements do not apply
//     to the new user.
//   - A document's size, depth and number of statements are limited (policy.go). Package access
//     limits the number of policies.
//
// # Evaluation
//
// Within the account that owns the resource, either an identity policy or the bucket policy can
// allow a request. The bucket policy must name the user, the role or everyone. Naming the account
// only delegates to that account, so an identity policy must still allow the request. Across
// accounts, both policies must allow it.
//
// A session policy restricts what identity and bucket policies allow, unless the bucket policy
// names the session itself. Only the bucket policy or an ACL can allow an anonymous request. The
// root user can do anything in its own account that is not explicitly denied.
//
// A wildcard or NotAction grants a few actions only together with their Prerequisite.
//
// For a caller with an identity provider's token, only the role's trust policy applies. It must
// name the provider and have a condition on a claim that distinguishes the provider's users.
//
// If ACLs are enabled, an object can be owned by an account other than the bucket owner. The bucket
// policy can deny access to such an object but cannot allow it.
//
// # References
//
//   - IAM User Guide: "IAM JSON policy elements reference", "Policy evaluation logic" and "Grammar
//     of the IAM JSON policy language".
//   - S3 User Guide: "Bucket policies" and "Blocking public access to your Amazon S3 storage" (The
//     meaning of "public").
//   - Service Authorization Reference: "Actions, resources, and condition keys for Amazon S3".
package policy
