package replicator

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"holdfast/bucket/versioning"
	"holdfast/exchange/client"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/plaintext"
)

func invalidArgument(format string, args ...any) error {
	return kind.New(kind.InvalidArgument, format, args...)
}

// Probe checks that a destination bucket can receive replicas. If it cannot, the error explains how
// to fix the problem.
func Probe(ctx context.Context, dest *client.Client, bucket string) error {
	text, err := dest.DoDocument(ctx, http.MethodGet, bucket, "", url.Values{"versioning": {""}}, nil)
	if client.IsCode(err, "AccessDenied") { // the access key may lack permission to read bucket settings
		_, err = dest.DoDocument(ctx, http.MethodHead, bucket, "", nil, nil)
	}
	var s3Err *client.Error
	switch authority := (x509.UnknownAuthorityError{}); {
	case errors.As(err, &authority):
		return invalidArgument("The certificate of %s is signed by an unknown authority. Add the target with its CA certificate, then retry: holdfast admin replication target add NAME --url %s --target-credentials FILE --target-ca ca.pem", dest.Address(), plaintext.ShellWord(dest.Address(), "URL"))
	case client.IsCode(err, "NoSuchBucket", "NotFound"):
		return invalidArgument("The bucket %q does not exist at %s. Create it with versioning enabled: mc mb --with-versioning ALIAS/%s", bucket, dest.Address(), plaintext.ShellWord(bucket, "BUCKET"))
	case errors.As(err, &s3Err) && !errors.Is(err, client.ErrUnavailable):
		return invalidArgument("%s denied access to the bucket %q. Check the access key, secret key, policies and region. The response was: %v", dest.Address(), bucket, s3Err)
	case err != nil:
		return invalidArgument("Cannot reach %s from this server: %v", dest.Address(), err)
	}
	var state struct{ Status versioning.State } // ignore the extra elements that other stores return
	if len(text) > 0 && xml.Unmarshal(text, &state) == nil && state.Status != versioning.Enabled {
		return invalidArgument("The bucket %q at %s does not have versioning enabled. Enable it with: mc version enable ALIAS/%s", bucket, dest.Address(), plaintext.ShellWord(bucket, "BUCKET"))
	}
	return nil
}

// sourceCredentials is the response that the admin API returns when a replication source is added.
// See package api/admin.
type sourceCredentials struct {
	AccessKey string `json:"access_key"`
	SecretKey string `json:"secret_key"`
}

// RegisterSource registers this cluster as a replication source for a bucket in another Holdfast
// cluster. The dest client must have operator credentials for that cluster. RegisterSource returns
// new credentials that are valid only for replication, or nil if the caller should keep using the
// credentials of dest.
//
// The lookupSecret function returns the secret key of a source that is already configured in this
// cluster, or "" if the access key is unknown.
func RegisterSource(ctx context.Context, dest *client.Client, clusterID, bucket string, lookupSecret func(accessKey string) (secretKey string)) (*sigv4.Credentials, error) {
	res, err := dest.Do(ctx, http.MethodGet, "", "", nil, http.Header{"X-Holdfast-Replica": {"?"}}, nil)
	if err != nil {
		return nil, nil //nolint:nilerr // the key need not have the right to list buckets
	}
	res.Body.Close()
	if res.Header.Get("X-Holdfast-Replica") != "refused" {
		return nil, nil
	}
	q := url.Values{"source": {"cluster-" + clusterID}, "buckets": {bucket}}
	creds, err := callSourcesAPI(ctx, dest, "add", q)
	if err == nil && creds.SecretKey == "" { // already registered for another bucket
		if creds.SecretKey = lookupSecret(creds.AccessKey); creds.SecretKey == "" {
			if _, err = callSourcesAPI(ctx, dest, "remove", url.Values{"source": q["source"]}); err == nil {
				creds, err = callSourcesAPI(ctx, dest, "add", q)
			}
		}
	}
	if refused := new(client.Error); errors.As(err, &refused) && !errors.Is(err, client.ErrUnavailable) {
		return nil, invalidArgument("%s accepts replicas only from registered replication sources. Its operator can create credentials over HTTPS with: holdfast admin replication source add NAME --buckets %s. "+
			"Use them for the remote bucket: https://KEY:SECRET@HOST/%s", dest.Address(), plaintext.ShellWord(bucket, "BUCKET"), bucket)
	}
	if err != nil {
		return nil, err
	}
	return &sigv4.Credentials{AccessKey: creds.AccessKey, SecretKey: creds.SecretKey}, nil
}

func callSourcesAPI(ctx context.Context, dest *client.Client, action string, query url.Values) (creds sourceCredentials, err error) {
	res, err := dest.Do(ctx, http.MethodPost, "-", "admin/v1/replication/sources/"+action, query, nil, nil)
	if err != nil {
		return creds, err
	}
	defer res.Body.Close()
	if err := json.NewDecoder(io.LimitReader(res.Body, client.MaxDocumentSize)).Decode(&creds); err != nil {
		return creds, fmt.Errorf("%w: invalid response from the replication source API", client.ErrUnavailable)
	}
	return creds, nil
}
