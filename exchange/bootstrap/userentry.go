package bootstrap

import (
	"encoding/json"
	"errors"
	"fmt"

	"holdfast/internal/keyfile"
	"holdfast/internal/yamlfile"
)

// Group lists the names of the policies to attach to a group.
type Group struct{ Policies []string }

// User holds a user's access keys, policy names and group names.
type User struct {
	Policies, Groups []string
	AccessKeys       []AccessKey
}

// AccessKey is an access key whose secret is stored in a separate file.
type AccessKey struct {
	AccessKey, SecretKeyFile string

	secret string
}

// parsePolicy returns a policy as JSON. The policy may be written as a YAML mapping or as a JSON
// string.
func parsePolicy(v yamlfile.Value) (string, error) {
	if text, err := v.Text(); err == nil && json.Valid([]byte(text)) {
		return text, nil
	}
	if _, err := v.Entries(); err != nil || v.IsNull() {
		return "", fmt.Errorf("line %d: a policy must be a mapping with Version and Statement, or a JSON string", v.Line())
	}
	b, err := json.Marshal(v.Any())
	return string(b), err
}

func stringListParser(dst *[]string) func(yamlfile.Value) error {
	return func(v yamlfile.Value) (err error) { *dst, err = v.Texts(); return err }
}

func parseGroup(v yamlfile.Value) (g Group, err error) {
	return g, parseFields(v, map[string]func(yamlfile.Value) error{"policies": stringListParser(&g.Policies)})
}

func parseUser(v yamlfile.Value) (u User, err error) {
	err = parseFields(v, map[string]func(yamlfile.Value) error{
		"policies": stringListParser(&u.Policies), "groups": stringListParser(&u.Groups),
		"access_keys": func(v yamlfile.Value) error {
			for _, key := range v.List() {
				k := AccessKey{}
				if err := parseFields(key, map[string]func(yamlfile.Value) error{
					"access_key":      func(v yamlfile.Value) (err error) { k.AccessKey, err = v.Text(); return err },
					"secret_key_file": func(v yamlfile.Value) (err error) { k.SecretKeyFile, err = v.Text(); return err },
				}); err != nil {
					return err
				}
				u.AccessKeys = append(u.AccessKeys, k)
			}
			return nil
		},
	})
	return u, err
}

// readSecrets loads the secret of every access key. It skips keys whose secret is unreadable and
// keys that are already assigned to another user.
func (f *File) readSecrets() {
	owners := map[string]string{}
	for _, name := range sortedKeys(f.Users) {
		u := f.Users[name]
		var readable []AccessKey
		for _, k := range u.AccessKeys {
			err := k.readSecret()
			if owner, taken := owners[k.AccessKey]; err == nil && taken {
				err = fmt.Errorf("access key %s is also assigned to user %s", k.AccessKey, owner)
			}
			if err != nil {
				f.addProblem("user "+name, err)
				continue
			}
			owners[k.AccessKey] = name
			readable = append(readable, k)
		}
		u.AccessKeys = readable
		f.Users[name] = u
	}
}

// readSecret loads the secret key from SecretKeyFile.
func (k *AccessKey) readSecret() (err error) {
	if k.AccessKey == "" || k.SecretKeyFile == "" {
		return errors.New("access_key and secret_key_file are required for each access key")
	}
	if k.secret, err = keyfile.ReadLineAllowGroup(k.SecretKeyFile); err != nil {
		return fmt.Errorf("access key %s: secret_key_file: %w", k.AccessKey, err)
	}
	return nil
}
