package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"strings"

	"holdfast/exchange/importer"
)

// Imports copies buckets from other stores. It is implemented by *importer.Importer.
type Imports interface {
	AddSource(ctx context.Context, s importer.Source, secretKey string) (*importer.Source, error)
	Sources(ctx context.Context) ([]importer.Source, error)
	Plan(ctx context.Context, source string, buckets []string) ([]importer.PlannedBucket, error)
	Start(ctx context.Context, source string, buckets []string, parallel int, rate int64) (*importer.Job, error)
	Stop(ctx context.Context, source string) (*importer.Job, error)
	Verify(ctx context.Context, source string) (*importer.Job, error)
	Skip(ctx context.Context, source string, buckets []string) (*importer.Job, error)
	Switch(ctx context.Context, source string, force, compare bool) (*importer.Job, error)
	Finish(ctx context.Context, source string, abandon bool) error
	ImportUsers(ctx context.Context, source, root string) (*importer.ImportedUsers, error)
	Status(ctx context.Context, source string) ([]importer.Status, error)
}

// SourceKeys is the request body of imports/sources/add.
type SourceKeys struct {
	AccessKey string `json:"access_key"`
	SecretKey string `json:"secret_key"`
	CA        string `json:"ca,omitempty"` // PEM-encoded certificates
}

func readSourceKeys(text []byte) (any, error) {
	var k SourceKeys
	if json.Unmarshal(text, &k) != nil || k.AccessKey == "" || k.SecretKey == "" {
		return nil, errors.New("request body must be JSON with the access_key and secret_key of the source")
	}
	return k, nil
}

func importCalls(i Imports) map[string]call {
	add := change([]string{"source", "url", "region"}, func(ctx context.Context, q url.Values) (any, error) {
		k, _ := ctx.Value(bodyKey{}).(SourceKeys)
		return i.AddSource(ctx, importer.Source{Name: q.Get("source"), URL: q.Get("url"), Region: q.Get("region"), CA: k.CA, AccessKey: k.AccessKey}, k.SecretKey)
	})
	add.body = readSourceKeys
	return map[string]call{
		"POST imports/sources/add": add,
		"GET imports/sources":      {do: func(ctx context.Context, _ url.Values) (any, error) { return i.Sources(ctx) }},
		"GET imports/plan": {takes: []string{"source", "buckets"}, do: func(ctx context.Context, q url.Values) (any, error) {
			return i.Plan(ctx, q.Get("source"), names(q))
		}},
		"GET imports": {takes: []string{"source"}, do: func(ctx context.Context, q url.Values) (any, error) {
			return i.Status(ctx, q.Get("source"))
		}},
		"POST imports/start": change([]string{"source", "buckets", "parallel", "bytes_per_second"}, func(ctx context.Context, q url.Values) (any, error) {
			parallel, err := optional(q, "parallel")
			if err != nil {
				return nil, err
			}
			rate, err := optional(q, "bytes_per_second")
			if err != nil {
				return nil, err
			}
			return i.Start(ctx, q.Get("source"), names(q), int(min(parallel, 1<<20)), rate)
		}),
		"POST imports/stop": change([]string{"source"}, func(ctx context.Context, q url.Values) (any, error) {
			return i.Stop(ctx, q.Get("source"))
		}),
		"POST imports/skip": change([]string{"source", "buckets"}, func(ctx context.Context, q url.Values) (any, error) {
			return i.Skip(ctx, q.Get("source"), names(q))
		}),
		"POST imports/users": change([]string{"source", "root"}, func(ctx context.Context, q url.Values) (any, error) {
			return i.ImportUsers(ctx, q.Get("source"), q.Get("root"))
		}),
		"POST imports/verify": change([]string{"source"}, func(ctx context.Context, q url.Values) (any, error) {
			return i.Verify(ctx, q.Get("source"))
		}),
		"POST imports/switch": change([]string{"source", "force", "compare"}, func(ctx context.Context, q url.Values) (any, error) {
			force, err := boolean(q, "force")
			if err != nil {
				return nil, err
			}
			compare, err := boolean(q, "compare")
			if err != nil {
				return nil, err
			}
			return i.Switch(ctx, q.Get("source"), force, compare)
		}),
		"POST imports/finish": change([]string{"source", "abandon"}, func(ctx context.Context, q url.Values) (any, error) {
			abandon, err := boolean(q, "abandon")
			if err != nil {
				return nil, err
			}
			return map[string]bool{"finished": true}, i.Finish(ctx, q.Get("source"), abandon)
		}),
	}
}

// bucketsParam returns the bucket names in the "buckets" parameter. An empty result means all
// buckets.
func names(q url.Values) []string {
	return strings.FieldsFunc(q.Get("buckets"), func(r rune) bool { return r == ',' })
}

// optionalIntParam parses a non-negative integer parameter. It returns 0 if the parameter is
// absent.
func optional(q url.Values, name string) (int64, error) {
	if !q.Has(name) {
		return 0, nil
	}
	return number(q, name)
}
