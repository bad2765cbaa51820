//go:build integration

package server_test

import (
	"bufio"
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/servertest"
)

const (
	tracePath      = "/-/admin/v1/trace"
	minioTracePath = "/minio/admin/v3/trace?s3=true"
	viewerPolicy   = "arn:aws:iam::aws:policy/ClusterViewer"
)

// openTrace starts a trace. Requests that are sent after it returns appear in the result.
func openTrace(t *testing.T, s *servertest.Server, creds sigv4.Credentials, target string) *bufio.Scanner {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+s.Address+target, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	sigv4.Sign(r, creds, "us-east-1", "s3", time.Now(), "UNSIGNED-PAYLOAD")
	client := http.Client{Transport: s.HTTP.Transport, Timeout: time.Minute}
	resp, err := client.Do(r) //nolint:bodyclose // closed by the cleanup
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: %s", target, resp.Status)
	}
	return bufio.NewScanner(resp.Body)
}

// readTraceUntil returns the lines up to the one at which all markers have appeared.
func readTraceUntil(t *testing.T, lines *bufio.Scanner, markers ...string) string {
	t.Helper()
	text := ""
	for _, marker := range markers {
		for !strings.Contains(text, marker) {
			if !lines.Scan() {
				t.Fatalf("the trace ended (%v) without %s:\n%s", lines.Err(), marker, text)
			}
			text += lines.Text() + "\n"
		}
	}
	return text
}

func TestTraceShowsPhasesAndDenialsButNoSecrets(t *testing.T) {
	s := servertest.New(t, 3, erasure.Scheme{K: 2, M: 1}).Start(t)
	s.SendRequest(t, servertest.Root, "s3", http.MethodPut, "/photos", "")
	ann := s.CreateUser(t, "ann", servertest.PolicyDocument(`{"Effect":"Allow","Action":"s3:ListBucket","Resource":"*"}`))
	native, minio := openTrace(t, s, servertest.Root, tracePath), openTrace(t, s, servertest.Root, minioTracePath)

	key := []byte("CANARY-0123456789abcdef012345678")
	sum := md5.Sum(key)
	encodedKey, encodedSum := base64.StdEncoding.EncodeToString(key), base64.StdEncoding.EncodeToString(sum[:])
	const ssec = "X-Amz-Server-Side-Encryption-Customer-"
	keyHeaders := []string{ssec + "Algorithm", "AES256", ssec + "Key", encodedKey, ssec + "Key-Md5", encodedSum}
	s.SendRequest(t, servertest.Root, "s3", http.MethodPut, "/photos/sealed", strings.Repeat("CANARY", 50_000), keyHeaders...)
	s.SendRequest(t, servertest.Root, "s3", http.MethodGet, "/photos/sealed", "", keyHeaders...)
	presigned, err := s.PresignedGetObject(t.Context(), "photos", "presigned", time.Hour, nil)
	if err != nil {
		t.Fatal(err)
	}
	s.Fetch(t, presigned.String())
	// A client that encodes the URL twice moves the query into the key.
	s.SendRequest(t, sigv4.Credentials{}, "", http.MethodGet, "/photos/twice"+url.PathEscape("?"+presigned.RawQuery), "", "User-Agent", "tool ?X-Amz-Security-Token=CANARY")
	_, session := s.SendRequest(t, servertest.Root, "sts", http.MethodPost, "/", "Action=GetSessionToken&Version=2011-06-15", "Content-Type", formType)
	s.SendRequest(t, sigv4.Credentials{}, "", http.MethodPost, "/", "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&WebIdentityToken=CANARY", "Content-Type", formType)
	s.SendRequest(t, sigv4.Credentials{AccessKey: ann.SecretKey, SecretKey: ann.AccessKey}, "s3", http.MethodGet, "/photos/swapped", "")
	s.SendRequest(t, sigv4.Credentials{AccessKey: ann.AccessKey, SecretKey: "wrong"}, "s3", http.MethodGet, "/photos/forged", "")
	s.SendRequest(t, ann, "s3", http.MethodPut, "/photos/denied%1B%5B2J", "")

	markers := []string{"GetObject", "presigned", "twice", "GetSessionToken", "AssumeRoleWithWebIdentity", "swapped", "forged", "denied"}
	nativeText, minioText := readTraceUntil(t, native, markers...), readTraceUntil(t, minio, markers...)
	_, recent := s.SendRequest(t, servertest.Root, "s3", http.MethodGet, tracePath+"/recent?errors=true", "")
	for _, secret := range []string{
		"CANARY", encodedKey, encodedSum, presigned.Query().Get("X-Amz-Signature"), ann.SecretKey, ann.AccessKey, servertest.Root.SecretKey,
		servertest.XMLElement(session, "SessionToken"), servertest.XMLElement(session, "SecretAccessKey"),
	} {
		if all := nativeText + minioText + recent; strings.Contains(all, secret) {
			t.Errorf("the trace contains %q:\n%s", secret, all)
		}
	}
	if !strings.Contains(recent, `"status":403`) {
		t.Errorf("no denied request was retained: %s", recent)
	}
	if strings.Contains(minioText, `\u001b`) || !strings.Contains(minioText, `"X-Holdfast-Missing-Action":["s3:PutObject"]`) {
		t.Errorf("mc would print an escape character, or no missing action:\n%s", minioText)
	}
	for line := range strings.Lines(nativeText) {
		var e operations.TraceEvent
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatal(err)
		}
		switch {
		case e.Entry == nil:
		case e.Object == "sealed":
			p := e.Phases
			if p.Authorization == 0 || p.Metadata == 0 || p.Client == 0 || p.SlowestDrive == nil || p.SlowestDrive.Path == "" || e.RequestID == "" || e.Node == "" {
				t.Errorf("incomplete entry: %s", line)
			}
		case strings.HasPrefix(e.Object, "denied") && (e.User != "ann" || e.MissingAction != "s3:PutObject"):
			t.Errorf("denied request: %s", line)
		}
	}
}

func TestTraceEndsWithPermissionAndWithServer(t *testing.T) {
	s := servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t)
	servertest.Eventually(t, "the newest protocol level", func() bool { // the server also raises it by itself
		_, err := s.Operator.FinishUpgrade(t.Context())
		return err == nil
	})
	viewers := map[string]sigv4.Credentials{}
	for _, name := range []string{"detached", "deleted"} {
		viewers[name] = s.CreateUser(t, name, servertest.PolicyDocument(`{"Effect":"Allow","Action":"*","Resource":"*"}`))
		if status, _ := s.SendRequest(t, viewers[name], "s3", http.MethodGet, tracePath+"/recent", ""); status != http.StatusForbidden {
			t.Fatalf("status %d without the policy", status)
		}
		s.CallIAM(t, "AttachUserPolicy", "UserName", name, "PolicyArn", viewerPolicy)
	}
	detached, deleted := openTrace(t, s, viewers["detached"], tracePath), openTrace(t, s, viewers["deleted"], tracePath)
	minio, root := openTrace(t, s, viewers["detached"], minioTracePath), openTrace(t, s, servertest.Root, tracePath)
	s.CallIAM(t, "DetachUserPolicy", "UserName", "detached", "PolicyArn", viewerPolicy)
	s.CallIAM(t, "DeleteAccessKey", "UserName", "deleted", "AccessKeyId", viewers["deleted"].AccessKey)
	readTraceUntil(t, detached, `"type":"end","code":"AccessDenied"`)
	readTraceUntil(t, deleted, `"type":"end","code":"AccessDenied"`)
	for minio.Scan() {
		t.Log(minio.Text())
	}
	if err := minio.Err(); err != nil {
		t.Errorf("the trace for mc did not end: %v", err)
	}
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	readTraceUntil(t, root, `"type":"end","code":"ServiceUnavailable"`)
}
