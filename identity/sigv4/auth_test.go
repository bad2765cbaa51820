package sigv4

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

// A4: the request date is checked against the server's clock.
func TestAttack_A4_ClockSkewIsLimited(t *testing.T) {
	for _, c := range []struct {
		presigned bool
		clock     time.Duration // server time relative to the signing time
		code      string
	}{
		{false, 15 * time.Minute, ""}, {false, -15 * time.Minute, ""},
		{false, 15*time.Minute + time.Second, "RequestTimeTooSkewed"}, {false, -15*time.Minute - time.Second, "RequestTimeTooSkewed"},
		{false, 24 * time.Hour, "RequestTimeTooSkewed"},
		{true, time.Hour, ""}, {true, time.Hour + time.Second, "AccessDenied"},
		{true, -15 * time.Minute, ""}, {true, -15*time.Minute - time.Second, "AccessDenied"},
	} {
		_, _, err := verifierAt(testTime.Add(c.clock)).Verify(signedRequest(t, c.presigned))
		if c.code != "" {
			wantCode(t, err, c.code)
		} else if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
	}
}

func TestAttack_A4_ExpiresIsValidated(t *testing.T) {
	const denied, malformed = "AccessDenied", "AuthorizationQueryParametersError"
	for expires, code := range map[string]string{"1": "", "604800": "", "0": denied, "-1": malformed, "604801": malformed,
		"1e3": malformed, "+5": malformed, " 5": malformed, "": malformed, "99999999999999999999": malformed} {
		r := newRequest(t, "GET", "https://h/b/k")
		r.URL = Presign(r, docCreds, "", "", testTime, time.Minute)
		q := r.URL.Query()
		q.Set(argExpires, expires)
		q.Del(argSignature)
		r.URL.RawQuery = q.Encode()
		a := newAuth(authQuery, docCreds, "", "", testTime.Format(isoBasic))
		a.signedHeaders = []string{"host"}
		chain := computeSignature(r, &a, docCreds.SecretKey, UnsignedPayload) // the signature itself is valid
		r.URL.RawQuery += "&X-Amz-Signature=" + string(chain.prev[:])
		_, _, err := verifierAt(testTime).Verify(toServerRequest(t, r))
		if code != "" {
			wantCode(t, err, code)
		} else if err != nil {
			t.Fatalf("%q: %v", expires, err)
		}
	}
}

func TestDateHeaderIsUsedWithoutAmzDate(t *testing.T) {
	for name, date := range map[string]string{
		"http":  testTime.Format(http.TimeFormat),
		"basic": testTime.Format(isoBasic),
		"zone":  testTime.Format(time.RFC1123Z),
		"none":  "", "rubbish": "yesterday", "fraction": "20260301T120000.5Z", "long": "2026-03-01T12:00:00Z",
	} {
		r := withHost(newRequest(t, "GET", "https://h/b", "X-Amz-Content-Sha256: "+UnsignedPayload))
		if date != "" {
			r.Header.Set("Date", date)
		}
		a := newAuth(authHeader, docCreds, "", "", testTime.Format(isoBasic))
		a.signedHeaders = headersToSign(r.Header)
		chain := computeSignature(r, &a, docCreds.SecretKey, UnsignedPayload)
		r.Header.Set("Authorization", fmt.Sprintf("%s Credential=%s/%s,SignedHeaders=%s,Signature=%s", algorithm, a.accessKey, a.scope, strings.Join(a.signedHeaders, ";"), chain.prev[:]))
		_, _, err := verifierAt(testTime).Verify(r)
		if name == "http" || name == "basic" || name == "zone" {
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			continue
		}
		wantCode(t, err, "AccessDenied")
	}
}

func TestWrongRegionReportsExpectedRegion(t *testing.T) {
	r := newRequest(t, "GET", "https://h/b")
	Sign(r, docCreds, "eu-west-1", "s3", testTime, UnsignedPayload)
	_, _, err := verifierAt(testTime, "", "us-west-2").Verify(toServerRequest(t, r))
	if e := wantCode(t, err, "AuthorizationHeaderMalformed"); e.Region != "us-east-1" ||
		e.Message != "The authorization header is malformed; the region 'eu-west-1' is wrong; expecting 'us-east-1'" {
		t.Fatalf("%+v", e)
	}
	if _, _, err := verifierAt(testTime, "us-west-2", "eu-west-1").Verify(toServerRequest(t, r)); err != nil {
		t.Fatal(err)
	}
}

// A4: duplicate, mixed, incomplete and obsolete authentication data is rejected.
func TestAttack_A4_AmbiguousAuthenticationIsRejected(t *testing.T) {
	add := func(name, value string) func(*http.Request) {
		return func(r *http.Request) { r.Header[name] = append(r.Header[name], value) }
	}
	query := func(s string) func(*http.Request) { return func(r *http.Request) { r.URL.RawQuery += "&" + s } }
	for name, c := range map[string]struct {
		presigned bool
		edit      func(*http.Request)
		code      string
	}{
		"authorization twice":  {false, func(r *http.Request) { add("Authorization", r.Header.Get("Authorization"))(r) }, "InvalidRequest"},
		"date twice":           {false, add("X-Amz-Date", "20260301T120000Z"), "InvalidRequest"},
		"hash twice":           {false, add("X-Amz-Content-Sha256", UnsignedPayload), "InvalidRequest"},
		"both ways":            {true, add("Authorization", "AWS4-HMAC-SHA256 Credential=a"), "InvalidArgument"},
		"both ways, empty":     {true, add("Authorization", ""), "InvalidArgument"},
		"signature argument":   {false, query("X-Amz-Signature=00"), "InvalidArgument"},
		"credential argument":  {false, query("X-Amz-Credential=a"), "InvalidArgument"},
		"signature twice":      {true, query("X-Amz-Signature=00"), "AuthorizationQueryParametersError"},
		"all in small letters": {true, func(r *http.Request) { r.URL.RawQuery = strings.ReplaceAll(r.URL.RawQuery, "X-Amz-", "x-amz-") }, "AuthorizationQueryParametersError"},
		"signature in small":   {true, query("x-amz-signature=00"), "AuthorizationQueryParametersError"},
		"expires twice":        {true, query("X-Amz-Expires=604800"), "AuthorizationQueryParametersError"},
		"hash argument twice":  {true, query("X-Amz-Content-Sha256=a&X-Amz-Content-Sha256=a"), "AuthorizationQueryParametersError"},
		"version 2 header":     {false, func(r *http.Request) { r.Header.Set("Authorization", "AWS AKIA:sig=") }, "InvalidRequest"},
		"version 2 query": {false, func(r *http.Request) {
			r.Header.Del("Authorization")
			query("AWSAccessKeyId=a&Signature=b&Expires=1")(r)
		}, "InvalidRequest"},
		"version 4A":              {false, func(r *http.Request) { r.Header.Set("Authorization", "AWS4-ECDSA-P256-SHA256 Credential=x") }, "NotImplemented"},
		"bearer":                  {false, func(r *http.Request) { r.Header.Set("Authorization", "Bearer x") }, "InvalidArgument"},
		"empty header":            {false, func(r *http.Request) { r.Header.Set("Authorization", "") }, "InvalidArgument"},
		"header without parts":    {false, func(r *http.Request) { r.Header.Set("Authorization", algorithm) }, "AuthorizationHeaderMalformed"},
		"header part twice":       {false, func(r *http.Request) { r.Header["Authorization"][0] += ", Signature=" + strings.Repeat("0", 64) }, "AuthorizationHeaderMalformed"},
		"header part unknown":     {false, func(r *http.Request) { r.Header["Authorization"][0] += ", Foo=1" }, "AuthorizationHeaderMalformed"},
		"only an algorithm":       {false, func(r *http.Request) { r.Header.Del("Authorization"); query("X-Amz-Algorithm=AWS4-HMAC-SHA256")(r) }, "AuthorizationQueryParametersError"},
		"only a signature":        {false, func(r *http.Request) { r.Header.Del("Authorization"); query("X-Amz-Signature=00")(r) }, "AuthorizationQueryParametersError"},
		"other algorithm":         {true, func(r *http.Request) { r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "HMAC-SHA256", "HMAC-SHA1", 1) }, "AuthorizationQueryParametersError"},
		"semicolon in the query":  {false, query("a=1;b=2"), "InvalidURI"},
		"bad escape in the query": {false, query("a=%zz"), "InvalidURI"},
		"no hash":                 {false, func(r *http.Request) { r.Header.Del("X-Amz-Content-Sha256") }, "InvalidRequest"},
		"odd hash":                {false, func(r *http.Request) { r.Header.Set("X-Amz-Content-Sha256", "abc") }, "InvalidArgument"},
	} {
		t.Run(name, func(t *testing.T) {
			r := signedRequest(t, c.presigned)
			c.edit(r)
			_, _, err := verifierAt(testTime).Verify(r)
			wantCode(t, err, c.code)
		})
	}
}

// Streaming upload headers that are added to a presigned request are rejected as unsigned.
func TestPresignedURLRejectsUnsignedStreaming(t *testing.T) {
	r := signedRequest(t, true)
	r.Header.Set("X-Amz-Content-Sha256", StreamingPayload)
	r.Header.Set("X-Amz-Date", "20211122T191045Z")
	_, _, err := verifierAt(testTime).Verify(r)
	if e := wantCode(t, err, "AccessDenied"); e.Message != msgNotSigned {
		t.Error(e.Message)
	}
}
