// Package permissions describes the permissions that API routes require. Each API generates a list
// of Row values from its routing and authorization tables. Gate authorizes the admin APIs.
package permissions

import "holdfast/identity/policy"

// Row describes one permission that a route requires. A route that requires several permissions has
// one Row for each.
type Row struct {
	API        string // name used in the manual, such as S3 or IAM
	Route      string // operation name, or method and path
	Permission string // policy action, or a description of the allowed callers
	Resource   string // resource that the permission applies to; for admin routes, who has it
	// Headers lists the request headers that cause the permission to be required. If Headers is
	// nil, the permission is always required.
	Headers []string
	// Params lists the query parameters of a route of Holdfast's own admin API.
	Params []string
}

// Special values used in the rows of admin routes. The Resource of such a row is RootOnly,
// AnySignedCaller or the name of a policy.
const (
	RootOnly        = "root"
	AnySignedCaller = "any signed caller"
	// Undeclared is the Permission of a route that has no action, and therefore requires root.
	Undeclared = "undeclared"
)

// BucketUser is a user or role that has access to a bucket.
type BucketUser struct {
	Kind   string          `json:"kind"` // "user" or "role"
	Name   string          `json:"name"`
	Access []policy.Access `json:"access"`
}

// BucketUsers lists the principals that have access to a bucket. It does not account for request
// conditions such as source address or time.
type BucketUsers struct {
	// Everyone is the access granted to anonymous callers.
	Everyone []policy.Access `json:"everyone,omitempty"`
	Users    []BucketUser    `json:"users"`
	// Others is true if the bucket has a policy or an ACL. In that case, other accounts may also
	// have access.
	Others bool `json:"others,omitempty"`
}
