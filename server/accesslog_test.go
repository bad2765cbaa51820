package server_test

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/servertest"
)

// readAccessLog reads all access log objects under prefix. It returns the operation, key, status
// and error of each line, and the raw text.
func readAccessLog(t *testing.T, s *servertest.Server, bucket, prefix string) (lines []string, text string) {
	t.Helper()
	for o := range s.ListObjects(t.Context(), bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		r, err := s.GetObject(t.Context(), bucket, o.Key, minio.GetObjectOptions{})
		if err != nil || o.Err != nil {
			t.Fatal(err, o.Err)
		}
		b, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		text += string(b)
	}
	for line := range strings.Lines(text) {
		before, rest, _ := strings.Cut(line, `"`)
		words := strings.Fields(before)
		if len(words) < 9 {
			t.Fatalf("%q", line)
		}
		if len(words) > 9 { // sub-operations have no request URI
			lines = append(lines, strings.Join([]string{words[7], words[8], words[10], words[11]}, " "))
			continue
		}
		_, rest, _ = strings.Cut(rest, `" `)
		after := strings.Fields(rest)
		lines = append(lines, strings.Join([]string{words[7], words[8], after[0], after[1]}, " "))
	}
	return lines, text
}

// As on AWS, the target bucket must grant write access to the logging service, and each request is
// logged once.
func TestAccessLogsAreDeliveredToBucket(t *testing.T) {
	f := servertest.New(t, 3, erasure.Scheme{K: 2, M: 1})
	s := f.Start(t)
	ctx := t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"photos", "copies", "logs"} {
		check(s.MakeBucket(ctx, name, minio.MakeBucketOptions{}))
	}
	enable := func(bucket string) (int, string) {
		return s.SendRequest(t, servertest.Root, "s3", "PUT", "/"+bucket+"?logging=", "<BucketLoggingStatus><LoggingEnabled><TargetBucket>logs</TargetBucket><TargetPrefix>"+bucket+"/</TargetPrefix></LoggingEnabled></BucketLoggingStatus>")
	}
	check(s.SetBucketPolicy(ctx, "logs", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Service":"logging.s3.amazonaws.com"},"Action":"s3:PutObject","Resource":"arn:aws:s3:::logs/*",
		"Condition":{"ArnLike":{"aws:SourceArn":"arn:aws:s3:::photos"}}}]}`))
	if code, text := enable("photos"); code != http.StatusOK {
		t.Fatalf("%d %s", code, text)
	}

	_, err := s.PutObject(ctx, "photos", "a b", strings.NewReader("text"), 4, minio.PutObjectOptions{})
	check(err)
	_, err = s.CopyObject(ctx, minio.CopyDestOptions{Bucket: "copies", Object: "c"}, minio.CopySrcOptions{Bucket: "photos", Object: "a b"})
	check(err)
	link, err := s.PresignedGetObject(ctx, "photos", "a b", time.Minute, url.Values{})
	check(err)
	resp, err := s.HTTP.Get(link.String())
	check(err)
	check(resp.Body.Close())
	stranger, err := minio.New(s.Address, &minio.Options{Creds: credentials.NewStaticV4("stranger", "some-secret", ""), Secure: true, Transport: s.HTTP.Transport, Region: "us-east-1"})
	check(err)
	if _, err := stranger.StatObject(ctx, "photos", "a b", minio.StatObjectOptions{}); err == nil {
		t.Error("a request with unknown credentials succeeded")
	}
	s.SendRequest(t, sigv4.Credentials{}, "s3", "GET", "/photos?tagging", "", "User-Agent", `x" 200`)
	doomed := make(chan minio.ObjectInfo, 1)
	doomed <- minio.ObjectInfo{Key: "a b"}
	close(doomed)
	for r := range s.RemoveObjects(ctx, "photos", doomed, minio.RemoveObjectsOptions{}) {
		t.Error(r.Err)
	}
	check(s.Stop())

	s = f.Start(t)
	got, text := readAccessLog(t, s, "logs", "photos/")
	want := []string{
		"REST.PUT.OBJECT a%20b 200 -", "REST.COPY.OBJECT_GET a%20b 200 -", "REST.GET.OBJECT a%20b 200 -", "REST.HEAD.OBJECT a%20b 403 SignatureDoesNotMatch",
		"REST.GET.TAGGING - 403 AccessDenied", "REST.POST.MULTI_OBJECT_DELETE - 200 -", "BATCH.DELETE.OBJECT a%20b 204 -",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	signature := link.Query().Get("X-Amz-Signature")
	if signature == "" || strings.Contains(text, signature) || !strings.Contains(text, "X-Amz-Signature=REDACTED") || !strings.Contains(text, " QueryString ") {
		t.Error(text)
	}
}
