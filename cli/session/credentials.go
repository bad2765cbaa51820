package session

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"holdfast/cli/cmdline"
	"holdfast/cli/local"
	"holdfast/cli/miniomode"
	"holdfast/identity/sigv4"
	"holdfast/internal/keyfile"
	"holdfast/internal/pki"
	"holdfast/internal/secret"
)

// Paths of the CA certificate and the root credentials that "holdfast dev" writes.
const (
	devCA          = local.DevDir + "/certs/ca.pem"
	devCredentials = local.DevDir + "/credentials"
)

// installedPaths holds the paths of the CA certificate and the root credentials of a locally
// installed server.
type installedPaths struct{ CA, credentials string }

// packagePaths returns the paths configured in the holdfast.yaml that ships with the OS packages.
func packagePaths() installedPaths {
	return installedPaths{CA: "/var/lib/holdfast/certs/ca.pem", credentials: "/etc/holdfast/credentials"}
}

// loadCredentials returns the credentials for signing requests. It tries the flags first, and then
// the environment. Next it tries the files of a server that was started in the current directory,
// and the files of the installed OS package. If it finds no root credentials, it uses the AWS
// environment variables.
func (cli *CLI) loadCredentials() (sigv4.Credentials, error) {
	if cli.onlyAWSCredentials {
		return local.AWSCredentialsFromEnv(), nil
	}
	if cli.accessKey != "" || cli.secretKeyFile != "" {
		if cli.accessKey == "" || cli.secretKeyFile == "" {
			return sigv4.Credentials{}, errors.New("--access-key and --secret-key-file must be set together")
		}
		text, err := keyfile.ReadLine(cli.secretKeyFile)
		if err != nil {
			return sigv4.Credentials{}, fmt.Errorf("--secret-key-file: %w", err)
		}
		return sigv4.Credentials{AccessKey: cli.accessKey, SecretKey: text}, nil
	}
	file := cli.credentialsFile
	if file == "" && os.Getenv(secret.EnvUser) == "" && os.Getenv(secret.EnvPassword) == "" {
		awsCredentials := local.AWSCredentialsFromEnv()
		hasAWSCredentials := awsCredentials.AccessKey != "" && awsCredentials.SecretKey != ""
		secretsDir := os.Getenv(cmdline.EnvName(local.SecretsDirFlag))
		inContainer := secretsDir != "" || local.HasMinIOCredentials() // the server's container
		minio, minioErr := miniomode.Credentials(os.Environ())
		switch {
		case cmdline.FileExists(devCredentials):
			file = devCredentials
		case fileContains(local.ComposeCredentials, secret.EnvUser):
			file = local.ComposeCredentials
		case hasAWSCredentials && !isReadable(cli.Installed.credentials) && !inContainer:
			return awsCredentials, nil
		case cmdline.FileExists(cli.Installed.credentials):
			file, cli.usesPackageCredentials = cli.Installed.credentials, true
		case secretsDir != "":
			file = filepath.Join(secretsDir, local.CredentialsFileName)
		case !minio.IsZero() || minioErr != nil:
			return sigv4.Credentials{AccessKey: minio.User, SecretKey: minio.Password()}, minioErr
		default:
			return sigv4.Credentials{}, fmt.Errorf("no credentials found; use --credentials-file or set %s and %s for root, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for an administrator",
				secret.EnvUser, secret.EnvPassword)
		}
	}
	root, err := local.LoadRootCredentials(file)
	if errors.Is(err, fs.ErrPermission) && cli.usesPackageCredentials {
		err = fmt.Errorf("%w; run the command with sudo", err)
	}
	if err != nil {
		return sigv4.Credentials{}, err
	}
	return sigv4.Credentials{AccessKey: root.User, SecretKey: root.Password()}, nil
}

// fileContains reports whether the file at path is readable and contains substr.
func fileContains(path, substr string) bool {
	b, err := os.ReadFile(path)
	return err == nil && strings.Contains(string(b), substr)
}

func isReadable(path string) bool {
	f, err := os.Open(filepath.FromSlash(path))
	return err == nil && f.Close() == nil
}

// RootCAs returns the CA certificates to trust, or nil to use the system pool. If --ca is set, only
// that file is trusted. Otherwise, any readable CA files in the default locations are added to the
// system pool.
func (cli *CLI) RootCAs() (*x509.CertPool, error) {
	if cli.ca != "" {
		pool := x509.NewCertPool()
		if err := pki.AddCertificates(pool, cli.ca); err != nil {
			return nil, fmt.Errorf("--ca: %w", err)
		}
		return pool, nil
	}
	var pool *x509.CertPool
	for _, file := range append([]string{devCA, local.ComposeCA, cli.Installed.CA}, miniomode.ContainerCAs()...) {
		if !cmdline.FileExists(file) {
			continue
		}
		if pool == nil {
			if pool, _ = x509.SystemCertPool(); pool == nil {
				pool = x509.NewCertPool()
			}
		}
		_ = pki.AddCertificates(pool, file) // If this CA was needed, the connection error will suggest --ca.
	}
	return pool, nil
}
