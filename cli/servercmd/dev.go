package servercmd

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/local"
	"holdfast/internal/keyfile"
	"holdfast/internal/secret"
	"holdfast/server"
)

const (
	defaultDevDrives = 6
	maxDevDrives     = 32
)

// devFlags holds the flags of "holdfast dev".
type devFlags struct {
	settings
	drives int
	dir    string
}

// NewDevCmd returns "holdfast dev". The server reports the given version.
func NewDevCmd(version string) *cobra.Command {
	f := devFlags{settings: settings{base: server.Config{Version: version}}}
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a test server that needs no setup",
		Long: `Creates a directory with drives, a cluster secret, root credentials and a certificate, starts a
server, and prints example commands for the AWS CLI, mc and boto3. Press Ctrl-C to stop the server.
The data is kept for the next start. If --dir looks mistyped and the command is run in a terminal,
it asks for confirmation before creating the directory.

All drives are directories on the same disk, so the data is lost if that disk fails. Use
"holdfast server" in production.`,
		Example: `  holdfast dev
  holdfast dev --drives 4 --scheme 2+2 --dir /tmp/try --address 127.0.0.1:9100
  HOLDFAST_ROOT_USER=me HOLDFAST_ROOT_PASSWORD=mysecret holdfast dev`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.applyEnvAndFile(cmd); err != nil {
				return err
			}
			if err := f.confirmNewDir(cmd.Context(), display.NewPrompter(cmd)); err != nil {
				return err
			}
			cfg, fromEnvironment, err := f.config(cmd.Flags().Changed("drives"))
			if err != nil {
				return err
			}
			var endpoint *os.File
			defer func() { _ = endpoint.Close() }()
			return server.Run(cmd.Context(), cfg, func(s server.Ready) (err error) {
				if endpoint, err = local.PublishDevEndpoint(f.dir, "https://"+localDialAddress(s.Address)); err != nil {
					return err
				}
				return f.printBanner(cmd.OutOrStdout(), cfg, s, fromEnvironment)
			})
		},
	}
	flags := cmd.Flags()
	flags.IntVar(&f.drives, "drives", defaultDevDrives, "`number` of drives; cannot be changed after the first start")
	cmdline.PathVar(flags, &f.dir, "dir", local.DevDir, "`directory` for data, credentials and certificates")
	addressVar(flags, &f.base.Address, "address", "127.0.0.1:9000", "listen `address` for S3 clients, HTTPS and HTTP")
	f.base.Console = true // the console is on by default only for "holdfast dev"
	f.bind(flags)
	return cmd
}

// config returns the server configuration and reports whether the root credentials came from the
// environment. It creates any files that are missing from the --dir directory. drivesSet indicates
// that the user passed --drives.
func (f *devFlags) config(drivesSet bool) (cfg server.Config, fromEnvironment bool, err error) {
	if f.drives < 1 || f.drives > maxDevDrives {
		return server.Config{}, false, fmt.Errorf("invalid --drives %d: must be between 1 and %d", f.drives, maxDevDrives)
	}
	if cfg, err = f.baseConfig(); err != nil {
		return server.Config{}, false, err
	}
	if f.dir, err = filepath.Abs(f.dir); err != nil {
		return server.Config{}, false, err
	}
	if err = os.MkdirAll(f.dir, 0o700); err != nil {
		return server.Config{}, false, err
	}
	if err = f.loadOrSaveDriveCount(drivesSet); err != nil {
		return server.Config{}, false, err
	}
	for n := 1; n <= f.drives; n++ {
		cfg.Data = append(cfg.Data, f.drivePath(n))
	}
	cfg.OnDriveAdded, cfg.OneDisk = f.recordAddedDrive, true
	cfg.CertsDir = filepath.Join(f.dir, "certs")
	if cfg.Secret, _, err = secret.LoadOrCreate(filepath.Join(f.dir, "cluster.secret"), rand.Reader); err != nil {
		return server.Config{}, false, err
	}
	cfg.Root, fromEnvironment, err = f.credentials()
	return cfg, fromEnvironment, err
}

// loadOrSaveDriveCount saves the number of drives on the first start and loads it on later starts.
// Because the number is saved, a drive directory that was deleted is recreated.
func (f *devFlags) loadOrSaveDriveCount(drivesSet bool) error {
	path := filepath.Join(f.dir, "drives")
	text, err := os.ReadFile(path)
	// Also save the count if no drive has been formatted yet, because an earlier start may have
	// failed before formatting the drives.
	if made, _ := filepath.Glob(filepath.Join(f.dir, "drive*", "drive.json")); errors.Is(err, fs.ErrNotExist) || len(made) == 0 {
		return keyfile.Replace(path, fmt.Appendln(nil, f.drives), keyfile.Public)
	}
	if err != nil {
		return err
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(text)))
	switch {
	case err != nil || n < 1 || n > maxDevDrives:
		return fmt.Errorf("invalid drive count in %s: must be between 1 and %d; fix the file or use a different --dir", path, maxDevDrives)
	case drivesSet && n != f.drives:
		return fmt.Errorf("%s was created with %d drives and cannot be started with --drives %d; omit --drives, or use a different --dir", f.dir, n, f.drives)
	}
	f.drives = n
	return nil
}

// recordAddedDrive increments the saved drive count if path is the next numbered drive directory. A
// drive that was added at any other path will not be opened on the next start.
func (f *devFlags) recordAddedDrive(path string) error {
	if path != f.drivePath(f.drives+1) {
		return nil
	}
	f.drives++
	return keyfile.Replace(filepath.Join(f.dir, "drives"), fmt.Appendln(nil, f.drives), keyfile.Public)
}

func (f *devFlags) drivePath(n int) string { return filepath.Join(f.dir, fmt.Sprintf("drive%d", n)) }

func (f *devFlags) credentialsPath() string { return filepath.Join(f.dir, "credentials") }

// credentials returns the root credentials from the environment if they are set. Otherwise it loads
// the credentials file, creating it if necessary.
func (f *devFlags) credentials() (root secret.Root, fromEnvironment bool, err error) {
	user, password := local.CredentialsFromEnv()
	if user != "" || password != "" {
		root, err = secret.NewRoot(user, password)
		return root, true, cmp.Or(err, root.CheckDistinct())
	}
	root, _, err = secret.LoadOrCreateRoot(f.credentialsPath(), rand.Reader)
	return root, false, cmp.Or(err, root.CheckDistinct())
}

// localDialAddress returns the address that a local client should dial to reach the given listen
// address. It replaces an unspecified IP address with 127.0.0.1.
func localDialAddress(address string) string {
	host, port, err := net.SplitHostPort(address)
	if ip := net.ParseIP(host); err == nil && ip != nil && ip.IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return address
}

func (f *devFlags) printBanner(w io.Writer, cfg server.Config, ready server.Ready, fromEnvironment bool) error {
	key, _ := local.NewCustomerKey()
	g := devBanner{
		Version: cfg.Version, Endpoint: "https://" + localDialAddress(ready.Address),
		Region: cfg.Region, Drives: ready.Drives, Scheme: ready.Scheme.String(), Parity: ready.Scheme.M,
		Console: cfg.Console, Dir: f.dir, CA: ready.CA, Access: cfg.Root.User, FromEnvironment: fromEnvironment, CredentialsFile: f.credentialsPath(), Key: key,
	}
	switch {
	case fromEnvironment:
	case display.NewScreen(w).Terminal:
		g.Secret = cfg.Root.Password()
	default:
		g.FromEnvironment, g.InFile = true, true
	}
	if err := g.print(w); err != nil && !errors.Is(err, os.ErrClosed) {
		return err
	}
	return nil
}
