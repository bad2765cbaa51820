package server

import (
	"net/http"
	"net/url"
)

// minioHealthPaths maps MinIO's health check paths to their Holdfast equivalents. The mc client and
// MinIO's Helm charts use these paths.
var minioHealthPaths = map[string]string{
	"/minio/health/live":         OperationsPrefix + "live",
	"/minio/health/ready":        OperationsPrefix + "ready",
	"/minio/health/cluster":      OperationsPrefix + "ready",
	"/minio/health/cluster/read": OperationsPrefix + "ready",
}

// rewriteMinIOHealthCheck rewrites a MinIO health check request to use the equivalent Holdfast
// endpoint. It returns other requests unchanged. A signed request is never rewritten, because it
// refers to an object in a bucket named "minio".
func rewriteMinIOHealthCheck(r *http.Request) *http.Request {
	path := minioHealthPaths[r.URL.Path]
	if path == "" || r.Method != http.MethodGet && r.Method != http.MethodHead || isSigned(r) {
		return r
	}
	check := new(http.Request)
	*check = *r
	check.URL = &url.URL{Path: path}
	return check
}

func isSigned(r *http.Request) bool {
	q := r.URL.Query()
	return r.Header.Get("Authorization") != "" || q.Has("X-Amz-Signature") || q.Has("Signature")
}
