// Command probe stores an object with SSE-C and reads it back. scripts/dist/check uses it to test
// an installed server. It reads the root credentials from the environment.
//
//	probe ADDRESS CA.pem FILE
package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/internal/secret"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: probe ADDRESS CA.pem FILE")
		os.Exit(2)
	}
	if err := probe(ctx, os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, "probe:", err)
		os.Exit(1)
	}
}

func probe(ctx context.Context, address, caFile, file string) error {
	pem, err := os.ReadFile(caFile)
	if err != nil {
		return err
	}
	body, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	client, err := minio.New(address, &minio.Options{
		Creds:  credentials.NewStaticV4(os.Getenv(secret.EnvUser), os.Getenv(secret.EnvPassword), ""),
		Secure: true, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}, Region: "us-east-1",
	})
	if err != nil {
		return err
	}
	var key [32]byte
	rand.Read(key[:]) //nolint:errcheck // crypto/rand.Read never returns an error
	sse, err := encrypt.NewSSEC(key[:])
	if err != nil {
		return err
	}
	if err := client.MakeBucket(ctx, "first", minio.MakeBucketOptions{}); err != nil {
		return fmt.Errorf("create bucket: %w", err)
	}
	if _, err := client.PutObject(ctx, "first", "object", bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{ServerSideEncryption: sse}); err != nil {
		return fmt.Errorf("put object: %w", err)
	}
	got, err := readObject(ctx, client, sse)
	if err != nil {
		return fmt.Errorf("get object: %w", err)
	}
	if !bytes.Equal(got, body) {
		return fmt.Errorf("content mismatch: read %d bytes, uploaded %d", len(got), len(body))
	}
	if _, err := readObject(ctx, client, nil); minio.ToErrorResponse(err).StatusCode != http.StatusBadRequest {
		return errors.Join(errors.New("read without the SSE-C key did not return status 400"), err)
	}
	return nil
}

func readObject(ctx context.Context, client *minio.Client, sse encrypt.ServerSide) ([]byte, error) {
	o, err := client.GetObject(ctx, "first", "object", minio.GetObjectOptions{ServerSideEncryption: sse})
	if err != nil {
		return nil, err
	}
	defer o.Close()
	return io.ReadAll(o)
}
