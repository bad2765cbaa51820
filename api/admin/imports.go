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
	Start(ctx context.Context, source string, buckets []string, concurrency int, bytesPerSecond int64) (*importer.Job, error)
	Stop(ctx context.Context, source string) (*importer.Job, error)
	Verify(ctx context.Context, source string) (*importer.Job, error)
	Skip(ctx context.Context, source string, buckets []string) (*importer.Job, error)
	Switch(ctx context.Context, source string, force, compare bool) (*importer.Job, error)
	Finish(ctx context.Context, source string, abandon bool) error
	ImportUsers(ctx context.Context, source, root string) (*importer.ImportedUsers, error)
	PlanUsers(ctx context.Context, source, root string) (*importer.ImportedUsers, error)
	Status(ctx context.Context, source string) ([]importer.Status, error)
}

// SourceKeys is the request body of imports/sources/add.
type SourceKeys struct {
	AccessKey string `json:"access_key"`
	SecretKey string `json:"secret_key"`
	CA        string `json:"ca,omitempty"` // PEM-encoded certificates
}

func parseSourceKeys(text []byte) (any, error) {
	var k SourceKeys
	if json.Unmarshal(text, &k) != nil || k.AccessKey == "" || k.SecretKey == "" {
		return nil, errors.New("invalid request body: want JSON with access_key and secret_key")
	}
	return k, nil
}

func importCalls(imports Imports) map[string]call {
	add := mutatingCall([]string{"source", "url", "region"}, func(ctx context.Context, q url.Values) (any, error) {
		k, _ := ctx.Value(bodyKey{}).(SourceKeys)
		return imports.AddSource(ctx, importer.Source{Name: q.Get("source"), URL: q.Get("url"), Region: q.Get("region"), CA: k.CA, AccessKey: k.AccessKey}, k.SecretKey)
	})
	add.parseBody = parseSourceKeys
	return map[string]call{
		"POST imports/sources/add": add,
		"GET imports/sources":      {handle: func(ctx context.Context, _ url.Values) (any, error) { return imports.Sources(ctx) }},
		"GET imports/plan": {params: []string{"source", "buckets"}, handle: func(ctx context.Context, q url.Values) (any, error) {
			return imports.Plan(ctx, q.Get("source"), bucketsParam(q))
		}},
		"GET imports/plan/users": {params: []string{"source", "root"}, handle: func(ctx context.Context, q url.Values) (any, error) {
			return imports.PlanUsers(ctx, q.Get("source"), q.Get("root"))
		}},
		"GET imports": {params: []string{"source"}, handle: func(ctx context.Context, q url.Values) (any, error) {
			return imports.Status(ctx, q.Get("source"))
		}},
		"POST imports/start": mutatingCall([]string{"source", "buckets", "parallel", "bytes_per_second"}, func(ctx context.Context, q url.Values) (any, error) {
			parallel, err := optionalIntParam(q, "parallel")
			if err != nil {
				return nil, err
			}
			rate, err := optionalIntParam(q, "bytes_per_second")
			if err != nil {
				return nil, err
			}
			return imports.Start(ctx, q.Get("source"), bucketsParam(q), int(min(parallel, 1<<20)), rate)
		}),
		"POST imports/stop": mutatingCall([]string{"source"}, func(ctx context.Context, q url.Values) (any, error) {
			return imports.Stop(ctx, q.Get("source"))
		}),
		"POST imports/skip": mutatingCall([]string{"source", "buckets"}, func(ctx context.Context, q url.Values) (any, error) {
			return imports.Skip(ctx, q.Get("source"), bucketsParam(q))
		}),
		"POST imports/users": mutatingCall([]string{"source", "root"}, func(ctx context.Context, q url.Values) (any, error) {
			return imports.ImportUsers(ctx, q.Get("source"), q.Get("root"))
		}),
		"POST imports/verify": mutatingCall([]string{"source"}, func(ctx context.Context, q url.Values) (any, error) {
			return imports.Verify(ctx, q.Get("source"))
		}),
		"POST imports/switch": mutatingCall([]string{"source", "force", "compare"}, func(ctx context.Context, q url.Values) (any, error) {
			force, err := boolParam(q, "force")
			if err != nil {
				return nil, err
			}
			compare, err := boolParam(q, "compare")
			if err != nil {
				return nil, err
			}
			return imports.Switch(ctx, q.Get("source"), force, compare)
		}),
		"POST imports/finish": mutatingCall([]string{"source", "abandon"}, func(ctx context.Context, q url.Values) (any, error) {
			abandon, err := boolParam(q, "abandon")
			if err != nil {
				return nil, err
			}
			return map[string]bool{"finished": true}, imports.Finish(ctx, q.Get("source"), abandon)
		}),
	}
}

// bucketsParam returns the bucket names in the "buckets" parameter. An empty result means all
// buckets.
func bucketsParam(q url.Values) []string {
	return strings.FieldsFunc(q.Get("buckets"), func(r rune) bool { return r == ',' })
}

// optionalIntParam parses a non-negative integer parameter. It returns 0 if the parameter is
// absent.
func optionalIntParam(q url.Values, name string) (int64, error) {
	if !q.Has(name) {
		return 0, nil
	}
	return nonNegativeParam(q, name)
}
