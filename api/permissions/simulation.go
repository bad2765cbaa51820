package permissions

import (
	"context"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// Simulator evaluates whether a request would be allowed, without executing it. It is implemented
// by *s3.Server.
type Simulator interface {
	// Simulate returns an error of kind InvalidArgument if the action is unknown or does not apply
	// to the resource, and of kind NoSuchBucket if the bucket does not exist.
	Simulate(ctx context.Context, s *Simulation) (*Outcome, error)
}

// Simulation describes a hypothetical request whose authorization is to be evaluated.
type Simulation struct {
	Caller *access.Identity
	Action string
	// Resource is an ARN or "*". For S3 it can also be BUCKET or BUCKET/KEY, and for KMS the name of
	// a master key.
	Resource string
	// Context maps lower-case condition keys to values that override the defaults. By default, the
	// request uses TLS, is signed in the Authorization header and has an unknown source address.
	Context map[string][]string
	// OwnAccountOnly treats buckets outside the caller's account as nonexistent, so that the
	// outcome does not reveal their settings.
	OwnAccountOnly bool
	// HideTags ignores the stored tags of objects and buckets. Set it if the client supplied a
	// policy, whose conditions could otherwise read those tags.
	HideTags bool
}

// Outcome is the result of a Simulation.
type Outcome struct {
	Action, Resource string // in canonical form
	Decision         policy.Decision
	// Reason is set if a rule other than a policy denies the request.
	Reason      string
	Bucket      string   // the bucket whose policy and ACL were considered, if any
	MissingKeys []string // see policy.MissingConditionKeys
	Notes       []string // circumstances that can make the real request fail
}
