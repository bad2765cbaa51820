package main

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"holdfast/internal/secret"
	"holdfast/server"
)

// serverFlags holds the flags of "holdfast server".
type serverFlags struct {
	settings
	networkFlags
	data            []string
	tlsCert, tlsKey string
	certsDir        string
	secretFile      string
	credentialsFile string
}

func newServerCmd() *cobra.Command {
	var f serverFlags
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run a storage server",
		Long: `Runs one node, which stores data in the --data directories, one per drive. Use either 1 drive or at
least 3.

If all directories are empty, the first start creates a new cluster. If only some are empty, they
are treated as replaced drives, and their data is rebuilt from the other drives. With --join and no
--data, the node runs as a front node, which serves S3 requests but stores no data.

Required settings:
  root credentials  HOLDFAST_ROOT_USER and HOLDFAST_ROOT_PASSWORD, or --credentials-file
  cluster secret    HOLDFAST_CLUSTER_SECRET, or --cluster-secret-file

HTTPS and HTTP share one port. Without --tls-cert and --tls-key, the server generates its own
certificate. Clients must then trust its CA, which is ca.pem in --certs-dir. The "ready" log message
shows the path.

Every flag can also be set with an environment variable, for example HOLDFAST_LOG_LEVEL for
--log-level. Separate multiple values with commas.

Sizes: 512MiB (KiB, MiB, GiB, TiB: powers of 1024) or 500GB (KB, MB, GB, TB: powers of 1000).
Durations: 30s, 15m, 12h, 7d.`,
		Example: `  holdfast secret new > cluster.secret
  export HOLDFAST_ROOT_USER=admin HOLDFAST_ROOT_PASSWORD=$(openssl rand -hex 20)   # keep a copy of both
  holdfast server --cluster-secret-file cluster.secret --address :9000 \
    --data /mnt/a --data /mnt/b --data /mnt/c --data /mnt/d --data /mnt/e --data /mnt/f

  # with your own certificate, and a reverse proxy that terminates TLS
  holdfast server --tls-cert cert.pem --tls-key key.pem --trusted-proxy 10.0.0.0/8 …`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return server.ExplainPermission(f.serve(cmd)) },
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.data, dataFlag, nil, "data `directory`, one per drive; repeatable")
	addressVar(flags, &f.address, "address", ":9000", "listen `address` for S3 clients, HTTPS and HTTP")
	pathVar(flags, &f.tlsCert, "tls-cert", "", "PEM `file` with the server's certificate chain; reloaded when it changes")
	pathVar(flags, &f.tlsKey, "tls-key", "", "PEM `file` with the private key of --tls-cert")
	pathVar(flags, &f.certsDir, "certs-dir", "", "`directory` for generated certificates (default: certs next to the first --data directory, or under ~/.local/state/holdfast if that is not writable)")
	pathVar(flags, &f.secretFile, "cluster-secret-file", "", "`file` with the cluster secret, mode 0600")
	pathVar(flags, &f.credentialsFile, "credentials-file", "", "`file` with the lines HOLDFAST_ROOT_USER=… and HOLDFAST_ROOT_PASSWORD=…, mode 0600")
	f.settings.bind(flags)
	f.networkFlags.bind(flags)
	return cmd
}

func (f *serverFlags) serve(cmd *cobra.Command) error {
	if err := f.applyEnvAndFile(cmd.Flags()); err != nil {
		return err
	}
	cfg, err := f.config()
	if err != nil {
		return err
	}
	// Certificate renewal tools send SIGHUP to request a reload. Ignore it, because the server
	// reloads the certificate files automatically.
	signal.Ignore(syscall.SIGHUP)
	return server.Run(cmd.Context(), cfg, nil)
}

func (f *serverFlags) config() (server.Config, error) {
	network, err := f.networkConfig()
	if err != nil {
		return server.Config{}, err
	}
	if len(f.data) == 0 && (len(network.Join) == 0 || network.Expect > 0) { // only a front node has no drives
		return server.Config{}, missingDataDirError(f.configFile)
	}
	if (f.tlsCert == "") != (f.tlsKey == "") {
		return server.Config{}, errors.New("--tls-cert and --tls-key must be set together")
	}
	cfg, err := f.baseConfig()
	if err != nil {
		return server.Config{}, err
	}
	cfg.Network = network
	cfg.TLSCert, cfg.TLSKey, cfg.CertsDir = f.tlsCert, f.tlsKey, f.certsDir
	if cfg.Data, err = resolveDataDirs(f.data); err != nil {
		return server.Config{}, err
	}
	warnAboutJoinedPaths(cfg.Data, cfg.Logger)
	if cfg.Root, err = loadRootCredentials(f.credentialsFile); err != nil {
		return server.Config{}, err
	}
	cfg.Secret, err = loadClusterSecret(f.secretFile)
	return cfg, err
}

// missingDataDirError returns the error for a storage node without --data. It refers to the
// configuration file if one is in use.
func missingDataDirError(configFile string) error {
	if configFile != "" {
		return fmt.Errorf("no data directory is set: set \"data\" in %s, one directory per drive", configFile)
	}
	return errors.New("no data directory is set: use --data DIR, once per drive, or HOLDFAST_DATA; for a test server, run \"holdfast dev\"")
}

// loadRootCredentials reads the root credentials from file, or from the environment if file is
// empty.
func loadRootCredentials(file string) (secret.Root, error) {
	if file != "" {
		return secret.LoadRoot(file)
	}
	user, password := credentialsFromEnv()
	if user == "" && password == "" {
		return secret.Root{}, fmt.Errorf(`the root credentials are missing. Set them in the environment, for example:
  export %s=admin %s="$(openssl rand -hex 20)"
or use --credentials-file with a file (mode 0600) that contains both as NAME=VALUE lines`, secret.EnvUser, secret.EnvPassword)
	}
	return secret.NewRoot(user, password)
}

// credentialsFromEnv returns the root user name and password from the environment. It trims white
// space, because Kubernetes secrets often end with a newline.
func credentialsFromEnv() (user, password string) {
	return unquote(os.Getenv(secret.EnvUser)), strings.TrimSpace(os.Getenv(secret.EnvPassword))
}

// envSecret is the environment variable that holds the cluster secret itself, rather than a file
// name.
const envSecret = envPrefix + "CLUSTER_SECRET"

func loadClusterSecret(file string) (secret.Cluster, error) {
	if file != "" {
		return secret.Load(file)
	}
	if text := os.Getenv(envSecret); text != "" {
		return secret.Parse(text)
	}
	return secret.Cluster{}, fmt.Errorf(`the cluster secret is missing. Create one:
  holdfast secret new > cluster.secret
then use --cluster-secret-file cluster.secret, or set %s. Keep a copy in a safe place`, envSecret)
}
