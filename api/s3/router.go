package s3

import (
	"slices"
	"strings"

	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/internal/kind"
	"holdfast/object"
)

// route describes an S3 operation and the requests that match it.
type route struct {
	op         string // AWS operation name; also used in metrics and logs
	method     string
	level      level
	query      string // required query parameter, "name" or "name=value"; optional
	extraQuery string // second required query parameter; optional
	header     string // canonical name of a required header; optional
	bucket     string // if set, matches only this bucket name
	run        func(*call) error
	form       bool // POST form: the handler does its own authentication and authorization
	public     bool // served without authentication
}

// router matches requests to routes. Routes are tried in table order, so more specific routes must
// come first.
type router struct {
	byMethod map[string]*[3][]route
	// subresources holds the sub-resource names for each level. It prevents a request with an
	// unsupported method on a sub-resource from falling through to the resource itself. For
	// example, DELETE ?acl must not delete the object.
	subresources [3]map[string]bool
	// unknown is the route for requests that match no S3 operation.
	unknown *route
}

func newRouter(routes []route) router {
	rt := router{byMethod: map[string]*[3][]route{}, subresources: [3]map[string]bool{{}, {}, {}}}
	rt.unknown = &route{op: "Unknown", run: func(*call) error { return s3err.Standard(kind.MethodNotAllowed) }}
	for _, r := range routes {
		if name, _, _ := strings.Cut(r.query, "="); name != "" && name != "list-type" && name != "partNumber" {
			rt.subresources[r.level][name] = true
		}
		m := rt.byMethod[r.method]
		if m == nil {
			m = new([3][]route)
			rt.byMethod[r.method] = m
		}
		m[r.level] = append(m[r.level], r)
	}
	return rt
}

func (rt router) find(c *call) *route {
	m := rt.byMethod[c.r.Method]
	if m == nil {
		return rt.unknown
	}
	return rt.findIn(m[c.level], c)
}

// findIn returns the first route in list that matches the request, or rt.unknown. All routes in
// list must have the same method and level.
func (rt router) findIn(list []route, c *call) *route {
	for i := range list {
		if !list[i].matches(c) {
			continue
		}
		if list[i].query == "" && rt.hasSubresource(c) {
			return rt.unknown
		}
		return &list[i]
	}
	return rt.unknown
}

// hasSubresource reports whether the query contains a sub-resource.
func (rt router) hasSubresource(c *call) bool {
	return slices.ContainsFunc(c.query, func(p params.Param) bool { return rt.subresources[c.level][p.Name] })
}

// allowedMethods returns the methods that the request's target supports, for the Allow header of a
// 405 response.
func (rt router) allowedMethods(c *call) string {
	var list []string
	for _, method := range []string{get, head, put, post, del} {
		m := rt.byMethod[method]
		if m != nil && rt.findIn(m[c.level], c) != rt.unknown {
			list = append(list, method)
		}
	}
	return strings.Join(list, ", ")
}

func (r *route) matches(c *call) bool {
	if r.query != "" && !c.query.Matches(r.query) || r.extraQuery != "" && !c.query.Matches(r.extraQuery) {
		return false
	}
	if r.header != "" && len(c.r.Header[r.header]) == 0 {
		return false
	}
	return r.bucket == "" || r.bucket == c.bucket
}

func (r *route) isCopy() bool { return r.op == "CopyObject" || r.op == "UploadPartCopy" }

// isMutating reports whether the operation modifies state, based on the prefix of its AWS name.
func (r *route) isMutating() bool {
	reads := []string{"Get", "Head", "List", "Select", "Preflight", "Unknown"}
	return !slices.ContainsFunc(reads, func(verb string) bool { return strings.HasPrefix(r.op, verb) })
}

// creationConditionKey returns the value of s3:ObjectCreationOperation. Policies that require
// conditional writes use it to exempt the intermediate steps of a multipart upload.
func (r *route) creationConditionKey() []string {
	switch r.op {
	case "CreateMultipartUpload", "UploadPart", "UploadPartCopy":
		return []string{"false"}
	case "PutObject", "PostObject", "CopyObject", "CompleteMultipartUpload":
		return []string{"true"}
	}
	return nil
}

// withBucket adapts a handler that needs the request's bucket. A handler that reads the body must
// call bucketInfo afterward instead, because the bucket may have changed in the meantime.
func withBucket(run func(*call, *object.BucketInfo) error) func(*call) error {
	return func(c *call) error {
		b, err := c.bucketInfo()
		if err != nil {
			return err
		}
		return run(c, b)
	}
}
