package servercmd

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"holdfast/cli/cmdline"
	"holdfast/cli/local"
	"holdfast/cluster/keyring"
	"holdfast/server"
)

// serverFlags holds the flags of "holdfast server".
type serverFlags struct {
	settings
	networkFlags
	data, metadata  []string
	diskTypes       []string
	secretFile      string
	credentialsFile string
	secretsDir      string
	consoleAddress  string
}

// NewServerCmd returns "holdfast server". The server reports the given version.
func NewServerCmd(version string) *cobra.Command {
	f := serverFlags{settings: settings{base: server.Config{Version: version}}}
	cmd := &cobra.Command{
		Use:   "server [DIR...]",
		Short: "Run a storage server",
		Long: `Runs one node, which stores data in the --data directories, one per drive. Use either 1 drive or at
least 3. The directories can also be given as arguments.

If all directories are empty, the first start creates a new cluster. If only some are empty, they
are treated as replaced drives, and their data is rebuilt from the other drives. With --join and no
--data, the node runs as a front node, which serves S3 requests but stores no data.

Required settings:
  root credentials  HOLDFAST_ROOT_USER and HOLDFAST_ROOT_PASSWORD, or --credentials-file
  cluster secret    HOLDFAST_CLUSTER_SECRET, or --cluster-secret-file

A new single server that has no cluster secret generates one, and stores it as generated.secret in
every data directory. MINIO_ROOT_USER and MINIO_ROOT_PASSWORD are accepted as root credentials.

HTTPS and HTTP share one port. Without --tls-cert and --tls-key, the server generates its own
certificate. Clients must then trust its CA, which is ca.pem in --certs-dir. The "ready" log message
shows the path.

Every flag can also be set with an environment variable, for example HOLDFAST_LOG_LEVEL for
--log-level. Separate multiple values with commas.

Sizes: 512MiB (KiB, MiB, GiB, TiB: powers of 1024) or 500GB (KB, MB, GB, TB: powers of 1000).
Durations: 30s, 15m, 12h, 7d.`,
		Example: `  holdfast secret new --file cluster.secret
  export HOLDFAST_ROOT_USER=admin HOLDFAST_ROOT_PASSWORD=$(openssl rand -hex 20)   # keep a copy of both
  holdfast server --cluster-secret-file cluster.secret --address :9000 \
    --data /mnt/a --data /mnt/b --data /mnt/c --data /mnt/d --data /mnt/e --data /mnt/f

  # with your own certificate, and a reverse proxy that terminates TLS
  holdfast server --tls-cert cert.pem --tls-key key.pem --trusted-proxy 10.0.0.0/8 …`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return server.ExplainPermissionError(f.serve(cmd, args))
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.data, cmdline.DataFlag, nil, "data `directory`, one per drive; repeatable")
	flags.StringArrayVar(&f.metadata, metadataFlag, nil, "`directory` on an SSD that holds metadata and no object data, one per drive; repeatable")
	flags.StringArrayVar(&f.diskTypes, diskTypeFlag, nil, "disk `type`, if detection fails, as on ZFS and virtual disks: hdd or ssd for all data drives, or DIR=hdd or DIR=ssd for one drive; repeatable")
	addressVar(flags, &f.base.Address, "address", ":9000", "listen `address` for S3 clients, HTTPS and HTTP")
	cmdline.PathVar(flags, &f.base.TLSCert, "tls-cert", "", "PEM `file` with the server's certificate chain; reloaded when it changes")
	cmdline.PathVar(flags, &f.base.TLSKey, "tls-key", "", "PEM `file` with the private key of --tls-cert")
	cmdline.PathVar(flags, &f.base.CertsDir, "certs-dir", "", "`directory` for generated certificates (default: certs next to the first --data directory, or under ~/.local/state/holdfast if that is not writable)")
	cmdline.PathVar(flags, &f.secretFile, "cluster-secret-file", "", "`file` with the cluster secret, mode 0600")
	cmdline.PathVar(flags, &f.credentialsFile, "credentials-file", "", "`file` with the lines HOLDFAST_ROOT_USER=… and HOLDFAST_ROOT_PASSWORD=…, mode 0600")
	cmdline.PathVar(flags, &f.secretsDir, local.SecretsDirFlag, "", "`directory` with the files cluster.secret and credentials; each is used only if no other flag or variable sets it")
	flags.StringVar(&f.consoleAddress, "console-address", "", "second listen `address` for clients, as in MinIO; turns on --console, which is also served at --address")
	f.settings.bind(flags)
	f.networkFlags.bind(flags)
	return cmd
}

func (f *serverFlags) serve(cmd *cobra.Command, args []string) error {
	settingsErr := f.applyEnvAndFile(cmd)
	if errors.As(settingsErr, new(configFileError)) { // every setting in the file would be reported as missing
		return listConfigErrors(settingsErr)
	}
	cfg, err := f.config(args)
	if err := listConfigErrors(settingsErr, err); err != nil {
		return err
	}
	// Certificate renewal tools send SIGHUP to request a reload. Ignore it, because the server
	// reloads the certificate files automatically.
	signal.Ignore(syscall.SIGHUP)
	return server.Run(cmd.Context(), cfg, nil)
}

// config builds the server's configuration. The error joins all problems that were found.
func (f *serverFlags) config(args []string) (server.Config, error) {
	cfg, err := f.baseConfig()
	errs := cmdline.ErrorList{err}
	cfg.Network, err = f.networkConfig()
	errs.Add(err)
	if (f.base.TLSCert == "") != (f.base.TLSKey == "") {
		errs.Add(errors.New("--tls-cert and --tls-key must be set together"))
	}
	isCluster := len(cmdline.SplitHosts(f.join)) > 0 || f.expect > 0
	if f.consoleAddress != "" {
		cfg.Console, cfg.ConsoleAddress = true, f.consoleAddress
		errs.Add(f.checkConsoleAddress(isCluster))
	}
	errs.Add(checkDataArgs(args, f.data))
	if len(f.data)+len(args) == 0 && (!isCluster || f.expect > 0) { // only a front node has no drives
		errs.Add(missingDataDirError(f.configFile))
	}
	cfg.Data, err = resolveDataDirs(slices.Concat(f.data, args))
	errs.Add(err)
	errs.Add(checkNoMinIOData(cfg.Data))
	cfg.Metadata, err = resolveDriveDirs(metadataFlag, f.metadata)
	errs.Add(err)
	cfg.Rotational, err = parseDiskTypes(f.diskTypes, slices.Concat(cfg.Data, cfg.Metadata))
	errs.Add(err)
	warnAboutJoinedPaths(cfg.Data, cfg.Logger)
	cfg.Root, err = local.LoadServerCredentials(f.credentialsFile, f.secretsDir)
	errs.Add(err)
	secretFile := f.secretFile
	if secretFile == "" && os.Getenv(local.EnvSecret) == "" && f.secretsDir != "" {
		secretFile = filepath.Join(f.secretsDir, local.SecretFileName)
	}
	if isCluster || secretFile != "" || os.Getenv(local.EnvSecret) != "" { // otherwise the server generates one
		cfg.Secret, err = local.LoadClusterSecret(secretFile)
		if secretFile == "" && os.Getenv(local.EnvSecret) == "" {
			err = cmp.Or(checkNoGeneratedSecret(cfg.Data), err)
		}
		errs.Add(err)
	}
	return cfg, errs.Join()
}

// checkConsoleAddress validates --console-address. In a cluster, its port must differ from the peer
// port. A conflict is likely, because MinIO's usual console port is Holdfast's default peer port.
func (f *serverFlags) checkConsoleAddress(isCluster bool) error {
	_, port, err := net.SplitHostPort(f.consoleAddress)
	if err != nil {
		return fmt.Errorf("--console-address %s is invalid: use HOST:PORT or :PORT", f.consoleAddress)
	}
	if _, peer, _ := net.SplitHostPort(f.peer); isCluster && port == peer && port != "0" {
		return fmt.Errorf("--console-address %s conflicts with the port of --peer-address; use --console instead of --console-address", f.consoleAddress)
	}
	return nil
}

// missingDataDirError returns the error for a storage node without --data. It refers to the
// configuration file if one is in use.
func missingDataDirError(configFile string) error {
	if configFile != "" {
		return fmt.Errorf("no data directory is set: set \"data\" in %s, one directory per drive", configFile)
	}
	return errors.New("no data directory is set: use --data DIR, once per drive, or HOLDFAST_DATA; for a test server, run \"holdfast dev\"")
}

// checkNoGeneratedSecret returns an error if a data directory contains a secret that was generated
// by a standalone server. The server must keep using that secret as a cluster node, because a new
// secret would not open its drives.
func checkNoGeneratedSecret(dataDirs []string) error {
	for _, dir := range dataDirs {
		if path := filepath.Join(dir, keyring.SecretFileName); cmdline.FileExists(path) {
			return fmt.Errorf("--cluster-secret-file is required in a cluster; copy %s to every node and pass its path", path)
		}
	}
	return nil
}
