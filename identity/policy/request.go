package policy

import (
	"cmp"
	"strconv"
	"strings"
	"time"
)

// Request describes an action to authorize.
type Request struct {
	Action    string // an action constant, such as GetObject
	Operation string // the S3 operation that needs the action, if known, such as "CopyObject"
	Resource  Resource
	Principal Principal
	// Keys maps the request's condition keys to their values. The keys are in lower case, such as
	// "aws:sourceip" and "s3:existingobjecttag/team". A key with no values counts as missing. Some
	// keys, such as "aws:username", are derived from the other fields during evaluation. Any
	// entries for those keys in this map are ignored.
	Keys map[string][]string
	Time time.Time // value of aws:CurrentTime and aws:EpochTime; if zero, both keys are missing
	// Cache, if not nil, caches condition results across all authorization checks for one HTTP
	// request.
	Cache *Cache
	// Prerequisite is the request for the action's Prerequisite, with the condition keys of that
	// action. If it is nil, only the action differs from this request.
	Prerequisite *Request

	secondPass bool // see Evaluate
}

// isSameAccount reports whether the resource belongs to the principal's account.
func (r *Request) isSameAccount() bool {
	return r.Resource.owner() == "" || r.Resource.owner() == r.Principal.Account
}

// Resource is the target of a request: a bucket, an object or any other ARN.
type Resource struct {
	Bucket string // empty if ARN is set, or for account-level actions such as ListAllMyBuckets
	Key    string // empty for the bucket itself
	ARN    string // for other services, such as a user, a role or a KMS key
	// BucketOwner is the account that owns the bucket. If it is empty, the resource belongs to the
	// principal's account, and a bucket policy cannot allow access.
	BucketOwner string
	// ObjectOwner is the account that owns the object, if it is not the bucket owner. It must be
	// empty if the bucket owner controls access to the object. This is the case for Put and Delete
	// requests, and for all requests if object ownership is BucketOwnerEnforced.
	ObjectOwner string
}

func (r *Resource) owner() string { return cmp.Or(r.ObjectOwner, r.BucketOwner) }

// s3Prefix is the prefix of all bucket and object ARNs.
const s3Prefix = "arn:aws:s3:::"

// String returns the resource's ARN, or "*" if there is no resource.
func (r *Resource) String() string {
	switch {
	case r.ARN != "":
		return r.ARN
	case r.Bucket == "":
		return "*"
	case r.Key == "":
		return s3Prefix + r.Bucket
	}
	return s3Prefix + r.Bucket + "/" + r.Key
}

// PrincipalType is the type of identity that makes a request.
type PrincipalType uint8

const (
	Anonymous PrincipalType = iota
	Root                    // the root user of an account
	User                    // a user or a user's session
	AssumedRole
	Federated // a user of an identity provider who has no local user or role
	Service   // a server component that acts for a bucket owner; authorized only by the bucket policy or ACL
)

// String returns the value of aws:PrincipalType.
func (t PrincipalType) String() string {
	return [...]string{
		Anonymous: "Anonymous", Root: "Account", User: "User",
		AssumedRole: "AssumedRole", Federated: "FederatedUser", Service: "Service",
	}[t]
}

// LogDelivery is the name of the service principal that writes access logs.
const LogDelivery = "logging.s3.amazonaws.com"

// Principal identifies the caller of a request. The zero value is the anonymous caller.
type Principal struct {
	Type        PrincipalType
	Account     string // 12 digits
	CanonicalID string // the account's canonical ID, if any
	// ARN is the ARN of the user or role, or arn:aws:iam::ACCOUNT:root.
	ARN        string
	SessionARN string // for an assumed role: arn:aws:sts::ACCOUNT:assumed-role/ROLE/SESSION
	Name       string // the user name (aws:username), or a service name such as LogDelivery
	Username   string // replaces Name as the value of aws:username, unless it is empty
	ID         string // aws:userid: the unique ID for a user, the account ID for a root user, or ROLEID:SESSION
	// Caveats is nil unless the principal comes from a directory or a token.
	Caveats *Caveats
	// Delegated is set for a session, and for an access key whose ID is not its user's name. MinIO
	// counts both as assumed roles.
	Delegated bool
}

// env holds a request and the values derived from it during evaluation.
type env struct {
	*Request
	action       string // in lower case
	resource     string // the S3 resource ARN without s3Prefix; see resource.matches
	arn          string
	derivedValue [1]string // backs the slice that lookupKey returns for derived keys
	// ignoreWildcards restricts Allow statements to the actions that they name.
	ignoreWildcards bool
	hiddenVariables []string    // see hideUnsafeVariables
	unknownAddress  bool        // set by readsUnknown
	counterpart     counterpart // of the action
}

func newEnv(r *Request) env {
	e := env{Request: r, arn: r.Resource.String()}
	var ok bool
	if e.action, ok = lowerActions[r.Action]; !ok {
		e.action = strings.ToLower(r.Action)
	}
	if e.arn == "*" && strings.HasPrefix(e.action, "s3:") {
		e.arn = s3Prefix + "*" // arn:aws:s3:::* is sufficient for listing all buckets
	}
	if after, ok := strings.CutPrefix(e.arn, s3Prefix); ok {
		e.resource = after
	}
	e.counterpart = e.findCounterpart()
	return e
}

// lookupKey returns the values of a condition key, or nil if the request does not have it.
func (e *env) lookupKey(key string) []string {
	v := ""
	switch key {
	case "aws:currenttime":
		if !e.Time.IsZero() {
			v = e.Time.UTC().Format("2006-01-02T15:04:05Z")
		}
	case "aws:epochtime":
		if !e.Time.IsZero() {
			v = strconv.FormatInt(e.Time.Unix(), 10)
		}
	case "aws:principalaccount":
		v = e.Principal.Account
	case "aws:principalarn":
		v = e.Principal.ARN
	case "aws:principaltype":
		v = e.Principal.Type.String()
	case "aws:viaawsservice": // always false, but must be present for Deny statements that test it
		v = "false"
	case "aws:principalisawsservice":
		if e.Principal.Type != Anonymous {
			v = strconv.FormatBool(e.Principal.Type == Service)
		}
	case "aws:principalservicename":
		if e.Principal.Type == Service {
			v = e.Principal.Name
		}
	case "aws:userid":
		if v = e.Principal.ID; e.Principal.Type == Anonymous {
			v = "anonymous"
		}
	case "aws:username":
		if e.Principal.Type == User {
			v = cmp.Or(e.Principal.Username, e.Principal.Name)
		}
	case "aws:resourceaccount", "s3:resourceaccount":
		v = e.Resource.BucketOwner
	default:
		if baseKey(key) != key {
			return e.lookupMinIOKey(key)
		}
		return e.Keys[key]
	}
	if v == "" {
		return nil
	}
	return e.derived(v)
}

// derived returns a slice that holds v, and is valid until the next lookup.
func (e *env) derived(v string) []string {
	e.derivedValue[0] = v
	return e.derivedValue[:]
}
