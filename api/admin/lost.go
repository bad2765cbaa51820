package admin

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"net/url"

	"holdfast/cluster/operations"
	"holdfast/object"
)

// LostVersionFinder finds unreadable object versions.
type LostVersionFinder interface {
	// FindLostVersions scans the next page of object versions for unreadable ones. It scans the
	// given bucket, or all buckets if bucket is empty.
	//
	// If confirmClusterID is the cluster's ID, it also marks unrecoverable versions as lost. A
	// marked version no longer references the drives that are permanently missing.
	FindLostVersions(ctx context.Context, bucket string, cursor *object.LostCursor, confirmClusterID string) (*object.LostPage, error)
}

// LostPage is one page of scan results. After is the cursor for the next page, and is empty on the
// last page.
type LostPage struct {
	Versions []object.LostVersion `json:"versions"`
	Scanned  int                  `json:"looked"`
	After    string               `json:"after,omitempty"`
}

func lostVersionCalls(finder LostVersionFinder) map[string]call {
	scan := func(ctx context.Context, q url.Values) (any, error) {
		var from *object.LostCursor
		if text := q.Get("after"); text != "" {
			raw, err := base64.RawURLEncoding.DecodeString(text)
			if err != nil || json.Unmarshal(raw, &from) != nil {
				return nil, &operations.RejectedError{Code: operations.CodeInvalid, Reason: "argument \"after\" must be the cursor returned with the previous page"}
			}
		}
		found, err := finder.FindLostVersions(ctx, q.Get("bucket"), from, q.Get("cluster"))
		if err != nil {
			return nil, err
		}
		page := LostPage{Versions: append([]object.LostVersion{}, found.Lost...), Scanned: found.Scanned}
		if found.Next != nil {
			raw, err := json.Marshal(found.Next)
			if err != nil {
				return nil, err
			}
			page.After = base64.RawURLEncoding.EncodeToString(raw)
		}
		return page, nil
	}
	return map[string]call{
		"GET lost":          {params: []string{"bucket", "after"}, handle: scan},
		"POST lost/give-up": mutatingCall([]string{"bucket", "after", "cluster"}, scan),
	}
}
