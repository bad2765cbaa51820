package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"holdfast/identity/sigv4"
)

// callAdminAPI sends a request to the admin API of the node at address and returns the response
// body.
func callAdminAPI(ctx context.Context, c *http.Client, creds sigv4.Credentials, method, address, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "https://"+address+"/-/admin/v1/"+path, http.NoBody)
	if err != nil {
		return nil, err
	}
	const emptySHA256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	sigv4.Sign(req, creds, "us-east-1", "s3", time.Now(), emptySHA256)
	resp, err := c.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 16<<20))
	if err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("%s %s at %s returned %s: %s", method, path, address, resp.Status, strings.TrimSpace(string(body)))
	}
	return body, err
}

// runAdminCommand runs "holdfast admin" with the given arguments and returns its standard output.
func runAdminCommand(ctx context.Context, binary, endpoints, caFile string, args ...string) ([]byte, error) {
	args = append([]string{"admin", "--endpoint", endpoints, "--ca", caFile}, args...)
	cmd := exec.CommandContext(ctx, binary, args...)
	// Also pass the CA in the environment, because some subcommands define their own --ca flag.
	cmd.Env = append(os.Environ(), "HOLDFAST_ROOT_USER="+accessKey, "HOLDFAST_ROOT_PASSWORD="+secretKey, "HOLDFAST_CA="+caFile)
	out, err := cmd.Output()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = fmt.Errorf("holdfast %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(exit.Stderr))
	}
	return out, err
}

// rootCredentials returns the credentials of the root user.
func rootCredentials() sigv4.Credentials {
	return sigv4.Credentials{AccessKey: accessKey, SecretKey: secretKey}
}

// callTimeout is the timeout for one admin API request.
const callTimeout = time.Minute
