package main

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

func TestMasterKeyCommands(t *testing.T) {
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	setAdminEnv(t, r)
	do := func(want string, args ...string) {
		t.Helper()
		if code, out, errs := runAdmin(t, append([]string{"master-key"}, args...)...); !strings.Contains(out+errs, want) || (code == 0) != (errs == "") {
			t.Errorf("master-key %q: %d %s%s, want %q", args, code, out, errs, want)
		}
	}
	sse := func(name string) encrypt.ServerSide {
		s, err := encrypt.NewSSEKMS(name, nil)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	ctx := t.Context()
	if err := r.MakeBucket(ctx, "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	refused := func(want string, err error) {
		t.Helper()
		if got := minio.ToErrorResponse(err).Code; got != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	put := func(name string) error {
		_, err := r.PutObject(ctx, "bucket", "other", strings.NewReader("x"), 1, minio.PutObjectOptions{ServerSideEncryption: sse(name)})
		return err
	}
	get := func() error {
		o, err := r.GetObject(ctx, "bucket", "object", minio.GetObjectOptions{})
		if err == nil {
			_, err = io.Copy(io.Discard, o)
		}
		return err
	}

	refused("KMS.NotFoundException", put("payroll"))
	do("Master key payroll is enabled and has 1 version", "create", "payroll")
	do("already exists", "create", "payroll")
	do("invalid master key name", "create", "pay roll")
	do("does not exist", "rotate", "nothing")
	text := bytes.Repeat([]byte("a secret of the firm "), 10_000)
	r.Put(t, "object", text, sse("payroll"))
	do("has 2 versions", "rotate", "payroll")
	r.CheckObject(t, "object", text, nil)
	if err := put("alias/payroll"); err != nil {
		t.Errorf("after the rotation: %v", err)
	}
	do("Master key payroll is DISABLED", "disable", "payroll")
	refused("KMS.DisabledException", put("payroll"))
	refused("KMS.DisabledException", get())
	if _, err := r.StatObject(ctx, "bucket", "object", minio.StatObjectOptions{}); err != nil {
		t.Errorf("StatObject must not need the master key: %v", err)
	}
	do("DISABLED", "list")
	do("cannot be disabled", "disable", "sse-s3")
	do("is enabled", "enable", "payroll")
	r.CheckObject(t, "object", text, nil)
	do(`"name":"payroll","enabled":true`, "list", "--json")
}
