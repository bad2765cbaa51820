package bootstrap

import (
	"errors"
	"fmt"
	"strings"

	"holdfast/bucket/encryption"
	"holdfast/internal/quantity"
	"holdfast/internal/yamlfile"
)

// Bucket holds the desired settings of a bucket. Nil settings are left unchanged.
type Bucket struct {
	Versioning *bool
	ObjectLock bool               // applied only when the bucket is created
	Quota      *int64             // in bytes; 0 means unlimited
	Encryption *encryption.Config // an empty algorithm removes the default encryption
	Tags       map[string]string
	Policy     string // JSON; empty leaves the policy unchanged
	Expire     []Expiration
}

// Expiration is a lifecycle rule. A field that holds a number of days is ignored if it is 0.
type Expiration struct {
	Prefix                    string
	Days, Noncurrent, Uploads int64
}

// parseBucket parses the settings of a bucket. If legacy is set, it interprets them as release
// 0.2.0 did.
func parseBucket(v yamlfile.Value, legacy bool) (b Bucket, err error) {
	err = parseFields(v, map[string]func(yamlfile.Value) error{
		"versioning":  func(v yamlfile.Value) error { on, err := v.Bool(); b.Versioning = &on; return err },
		"object_lock": func(v yamlfile.Value) (err error) { b.ObjectLock, err = v.Bool(); return err },
		"quota": func(v yamlfile.Value) error {
			text, err := v.Text()
			if err != nil || legacy && text == "" {
				return err
			}
			n, err := quantity.ParseBytes(text)
			b.Quota = &n
			return err
		},
		"encryption": func(v yamlfile.Value) error {
			text, err := v.Text()
			if err != nil || legacy && text == "" {
				return err
			}
			b.Encryption, err = parseEncryption(text, v.Line())
			return err
		},
		"tags": func(v yamlfile.Value) error {
			entries, err := v.Entries()
			b.Tags = map[string]string{}
			for _, e := range entries {
				if e.IsNull() {
					b.Tags[e.Name] = ""
				} else if b.Tags[e.Name], err = e.Text(); err != nil {
					return err
				}
			}
			return err
		},
		"policy": func(v yamlfile.Value) (err error) { b.Policy, err = parsePolicy(v); return err },
		"expire": func(v yamlfile.Value) error {
			b.Expire = []Expiration{}
			for _, rule := range v.List() {
				e, err := parseExpiration(rule)
				if err != nil {
					return err
				}
				b.Expire = append(b.Expire, e)
			}
			return nil
		},
	})
	if legacy {
		b.dropEmptySettings()
	}
	if err == nil && b.ObjectLock && b.Versioning != nil && !*b.Versioning {
		err = errors.New("object_lock requires versioning: omit versioning or set it to true")
	}
	return b, err
}

// noEncryption is a special value for the encryption setting. It removes a bucket's default
// encryption.
const noEncryption = "none"

func parseEncryption(text string, line int) (*encryption.Config, error) {
	word, key, _ := strings.Cut(strings.TrimPrefix(strings.ToLower(text), "aws:"), ":")
	switch {
	case strings.EqualFold(text, noEncryption):
		return &encryption.Config{}, nil
	case strings.EqualFold(text, string(encryption.SSES3)):
		return &encryption.Config{Algorithm: encryption.SSES3}, nil
	case word == "kms" && strings.HasPrefix(strings.ToLower(text), string(encryption.SSEKMS)):
		return &encryption.Config{Algorithm: encryption.SSEKMS, KeyID: text[len(text)-len(key):]}, nil
	}
	return nil, fmt.Errorf("line %d: encryption must be AES256, aws:kms, aws:kms:KEY or none", line)
}

func parseExpiration(v yamlfile.Value) (e Expiration, err error) {
	days := func(n *int64) func(yamlfile.Value) error {
		return func(v yamlfile.Value) (err error) { *n, err = v.NonNegativeInt(); return err }
	}
	err = parseFields(v, map[string]func(yamlfile.Value) error{
		"prefix": func(v yamlfile.Value) (err error) { e.Prefix, err = v.Text(); return err },
		"days":   days(&e.Days), "noncurrent_days": days(&e.Noncurrent), "unfinished_upload_days": days(&e.Uploads),
	})
	if err == nil && e.Days+e.Noncurrent+e.Uploads == 0 {
		err = fmt.Errorf("line %d: an expiration rule must set days, noncurrent_days or unfinished_upload_days", v.Line())
	}
	return e, err
}
