package importer

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"

	"holdfast/identity/miniopolicy"
	"holdfast/identity/policy"
)

// policyDialect returns the dialect in the header of a GetBucketPolicy response, or "".
func policyDialect(header http.Header) policy.Dialect {
	return policy.Dialect(header.Get(policy.DialectHeader))
}

// acceptsDialect reports whether a local policy with the given dialect can be a copy of f.
func (f *convertedSetting) acceptsDialect(local policy.Dialect) bool {
	return local == f.dialect || f.dialect == "" && local != policy.MinIO
}

// convertPolicy adapts and validates a bucket policy. The policy keeps the dialect that it has at
// the source, whatever the mode of this cluster.
func (r *remote) convertPolicy(ctx context.Context, bucket string, doc []byte, dialect policy.Dialect) (convertedSetting, error) {
	var notes []string
	isMinIO, err := r.isMinIO(ctx)
	if isMinIO {
		t := miniopolicy.Translate(doc, miniopolicy.BucketPolicy)
		doc, notes, dialect = []byte(t.Text), t.Notes, policy.MinIO
	} else if err == nil {
		doc, err = r.rewriteAccountID(ctx, doc)
	}
	if err != nil {
		return convertedSetting{}, err
	}
	rules := policy.Rules{Bucket: bucket, Dialect: dialect}
	if !isMinIO {
		rules.Account = "000000000000" // accept ARNs without an account, as PutBucketPolicy does
	}
	p, err := miniopolicy.CompileBucketPolicy(doc, rules)
	if err != nil {
		return convertedSetting{}, err
	}
	if isMinIO && !p.IsAnonymousOnly() {
		return convertedSetting{}, errors.New(`it has a principal other than "*", or another element that has no effect in MinIO; remove that statement`)
	}
	return convertedSetting{text: doc, notes: notes, dialect: dialect}, nil
}

// putPolicy sets the policy of a local bucket.
func (r *jobRunner) putPolicy(ctx context.Context, bucket string, f *convertedSetting) error {
	header := http.Header{policy.DialectHeader: {cmp.Or(string(f.dialect), policy.UnknownDialect)}}
	_, err := r.from.ownerClient.DoHeader(ctx, http.MethodPut, bucket, "", url.Values{"policy": {""}}, header, f.text)
	return err
}
