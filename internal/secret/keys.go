package secret

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/keyfile"
)

// keyNames returns two lists of variable names, one for the access key and one for the secret key.
// They include the names used by MinIO, the AWS tools and Holdfast.
func keyNames() [2][]string {
	return [2][]string{
		{"MINIO_ROOT_USER", "MINIO_ACCESS_KEY", "AWS_ACCESS_KEY_ID", EnvUser, "ACCESS_KEY"},
		{"MINIO_ROOT_PASSWORD", "MINIO_SECRET_KEY", "AWS_SECRET_ACCESS_KEY", EnvPassword, "SECRET_KEY"},
	}
}

// LoadKeys reads an S3 access key and secret key from a file of NAME=VALUE lines, such as a MinIO
// environment file or an AWS credentials file with one profile. Errors never include a value.
func LoadKeys(path string) (accessKey, secretKey string, err error) {
	names := keyNames()
	found, err := loadValues(path, names[:]...)
	if err != nil {
		return "", "", err
	}
	if found[0] == "" || found[1] == "" {
		return "", "", fmt.Errorf("secret: %s must contain the lines %s=… and %s=… (or %s and %s)", path, names[0][0], names[1][0], names[0][2], names[1][2])
	}
	return found[0], found[1], nil
}

// LoadMinIOMasterKey returns MINIO_KMS_SECRET_KEY from a MinIO environment file, or "" if the file
// does not set it.
func LoadMinIOMasterKey(path string) (string, error) {
	found, err := loadValues(path, []string{"MINIO_KMS_SECRET_KEY"})
	if err != nil {
		return "", err
	}
	return found[0], nil
}

// loadValues returns one value from a file for each list of alternative names.
func loadValues(path string, names ...[]string) ([]string, error) {
	b, err := keyfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("secret: read credentials: %w", err)
	}
	defer clear(b)
	found := make([]string, len(names))
	n := 0
	for line := range strings.SplitSeq(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(b)), "\n") {
		n++
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "[") { // profile header
			continue
		}
		name, value, err := ParseAssignment(line)
		if err != nil {
			return nil, fmt.Errorf("secret: %s line %d: %w", path, n, err)
		}
		for i := range names {
			if !slices.Contains(names[i], strings.ToUpper(name)) {
				continue
			}
			if found[i] != "" && found[i] != value {
				return nil, fmt.Errorf("secret: %s line %d: conflicting value for %s; the file must contain only one key pair", path, n, name)
			}
			found[i] = value
		}
	}
	return found, nil
}
