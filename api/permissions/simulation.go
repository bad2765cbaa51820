package permissions

import (
	"context"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// Simulator decides a request without performing it. It is implemented by *s3.Server.
type Simulator interface {
	// Simulate returns an error of kind InvalidArgument if the action is unknown or does not apply
	// to the resource, and of kind NoSuchBucket if the bucket does not exist.
	Simulate(ctx context.Context, s *Simulation) (*Outcome, error)
}

// Simulation describes a request that is only authorized.
type Simulation struct {
	Caller *access.Identity
	Action string
	// Resource is an ARN or "*". For S3 it can also be BUCKET or BUCKET/KEY, and for KMS the name of
	// a master key.
	Resource string
	// Context holds the values of lower-case condition keys. It overrides the defaults, which
	// describe a request over TLS that is signed in its header and has an unknown source address.
	Context map[string][]string
	// OwnAccountOnly treats the buckets of other accounts than the caller's as nonexistent, so that
	// the outcome does not reveal their settings.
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
