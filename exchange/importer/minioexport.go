package importer

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"time"

	"holdfast/exchange/client"
)

// These types describe the files under iam-assets/ in a MinIO export. Each file holds one JSON
// object, keyed by name.
type (
	exportedUser struct {
		SecretKey string `json:"secretKey"`
		Status    string `json:"status"`
	}
	exportedGroup struct {
		Status  string   `json:"status"`
		Members []string `json:"members"`
	}
	exportedMapping struct {
		Policy string `json:"policy"` // comma-separated policy names
	}
	exportedServiceAccount struct {
		Parent        string          `json:"parent"`
		SecretKey     string          `json:"secretKey"`
		SessionPolicy json.RawMessage `json:"sessionPolicy"`
		Status        string          `json:"status"`
		Expiration    *time.Time      `json:"expiration"`
	}
)

// minioExport holds the IAM data exported by MinIO.
type minioExport struct {
	policies        map[string]json.RawMessage
	users           map[string]exportedUser
	groups          map[string]exportedGroup
	serviceAccounts map[string]exportedServiceAccount
	userPolicies    map[string]exportedMapping
	groupPolicies   map[string]exportedMapping
}

// parseMinIOExport parses the ZIP archive returned by MinIO's export-iam API.
func parseMinIOExport(archive []byte) (*minioExport, error) {
	z, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	if err != nil {
		return nil, fmt.Errorf("the source's IAM export is not a ZIP archive: %w", err)
	}
	e := &minioExport{}
	files := map[string]any{
		"policies.json": &e.policies, "users.json": &e.users, "groups.json": &e.groups, "svcaccts.json": &e.serviceAccounts,
		"user_mappings.json": &e.userPolicies, "group_mappings.json": &e.groupPolicies,
	}
	for _, f := range z.File {
		to := files[path.Base(f.Name)]
		if to == nil {
			continue
		}
		r, err := f.Open()
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", f.Name, err)
		}
		b, err := io.ReadAll(io.LimitReader(r, client.MaxDocumentSize+1))
		r.Close()
		if err == nil && len(b) > client.MaxDocumentSize {
			err = fmt.Errorf("file exceeds %d MiB", client.MaxDocumentSize>>20)
		}
		if err == nil && json.Unmarshal(b, to) != nil { // discard the JSON error, which could quote a secret
			err = errors.New("file is not in MinIO's export format")
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", f.Name, err)
		}
	}
	return e, nil
}
