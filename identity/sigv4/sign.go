package sigv4

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// neverSigned lists the headers that proxies or the HTTP library may modify in transit.
var neverSigned = [...]string{
	"authorization", "user-agent", "accept-encoding", "connection", "expect", "te", "trailer",
	"transfer-encoding", "upgrade", "x-amzn-trace-id",
}

// Sign signs r by setting its X-Amz-Date, X-Amz-Content-Sha256, X-Amz-Security-Token and
// Authorization headers. payloadHash is the hex SHA-256 of the body, or a constant such as
// UnsignedPayload.
//
// r.URL.Path must be the unescaped path. net/http may escape it differently on the wire, but the
// server decodes it before verifying.
func Sign(r *http.Request, creds Credentials, region, service string, now time.Time, payloadHash string) {
	date := now.UTC().Format(isoBasic)
	r.Header["X-Amz-Date"] = []string{date}
	r.Header["X-Amz-Content-Sha256"] = []string{payloadHash}
	if creds.SessionToken != "" {
		r.Header["X-Amz-Security-Token"] = []string{creds.SessionToken}
	}
	a := newAuth(authHeader, creds, region, service, date)
	a.signedHeaders = headersToSign(r.Header)
	chain := computeSignature(r, &a, creds.SecretKey, payloadHash)
	r.Header["Authorization"] = []string{algorithm + " Credential=" + a.accessKey + "/" + a.scope +
		", SignedHeaders=" + strings.Join(a.signedHeaders, ";") + ", Signature=" + string(chain.prev[:])}
}

// Presign returns a presigned URL for r, without modifying r. The URL is valid for the given
// duration, which must be at most seven days. A client that uses the URL must send the headers of r
// unchanged.
func Presign(r *http.Request, creds Credentials, region, service string, now time.Time, expires time.Duration) *url.URL {
	date := now.UTC().Format(isoBasic)
	a := newAuth(authQuery, creds, region, service, date)
	a.signedHeaders = headersToSign(r.Header)
	u := *r.URL
	q := u.Query()
	q.Set(argAlgorithm, algorithm)
	q.Set(argCredential, a.accessKey+"/"+a.scope)
	q.Set(argDate, date)
	q.Set(argExpires, strconv.FormatInt(int64(expires/time.Second), 10))
	q.Set(argHeaders, strings.Join(a.signedHeaders, ";"))
	if creds.SessionToken != "" {
		q.Set(argToken, creds.SessionToken)
	}
	u.RawQuery = strings.ReplaceAll(q.Encode(), "+", "%20")
	signed := *r
	signed.URL = &u
	hash := cmp.Or(r.Header.Get("X-Amz-Content-Sha256"), UnsignedPayload)
	chain := computeSignature(&signed, &a, creds.SecretKey, hash)
	u.RawQuery += "&" + argSignature + "=" + string(chain.prev[:])
	return &u
}

func newAuth(method authMethod, creds Credentials, region, service, date string) auth {
	region = cmp.Or(region, "us-east-1")
	service = cmp.Or(service, "s3")
	day := date[:8]
	return auth{
		method: method, accessKey: creds.AccessKey, day: day, region: region, service: service, dateText: date,
		scope: day + "/" + region + "/" + service + "/" + terminator,
	}
}

func computeSignature(r *http.Request, a *auth, secret, payloadHash string) *Chain {
	key := deriveKey(secret, a.day, a.region, a.service)
	chain := &Chain{key: &key, date: a.dateText, scope: a.scope}
	s := newScratch()
	defer s.release()
	s.query, _ = parseQuery(s.query[:0], r.URL.RawQuery) // leave it to the server to reject a malformed query
	if r.Host == "" {
		withHost := *r
		withHost.Host = r.URL.Host
		r = &withHost
	}
	s.buf = appendCanonical(s.buf[:0], r, a, s, payloadHash)
	s.buf = chain.sign(s.buf)
	return chain
}

// headersToSign returns the sorted, lower-case names of the headers to sign: "host", and every
// header in h that is not in neverSigned.
func headersToSign(h http.Header) []string {
	names := append(make([]string, 0, len(h)+1), "host")
	for name := range h {
		if name = strings.ToLower(name); !slices.Contains(neverSigned[:], name) && name != "host" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
