package exchangecmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/exchange/targets"
	"holdfast/internal/pki"
	"holdfast/internal/plaintext"
	"holdfast/internal/secret"
)

func newTargetCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("target", "Send bucket events to webhooks and message queues", `Manages the targets that receive bucket events: webhooks, Kafka, NATS, AMQP (RabbitMQ) and Redis.

To use a target, a bucket owner adds its ARN, arn:aws:sqs:REGION::NAME, to the bucket's notification
configuration. "holdfast admin target list" shows the ARNs. Only buckets of the first account can
use a target, unless you grant access to other accounts with "holdfast admin target allow".`,
		`  holdfast admin target add orders --kind webhook --url https://orders.example.com/s3
  holdfast admin target test orders
  holdfast admin target list
  holdfast admin target status orders
  holdfast admin target remove orders`,
		newTargetAddCmd(cli), newTargetListCmd(cli), newTargetStatusCmd(cli), newTargetTestCmd(cli),
		newTargetAllowCmd(cli), newTargetDenyCmd(cli), newTargetRemoveCmd(cli))
}

// targetFiles holds the paths of a target's credentials and TLS files.
type targetFiles struct{ credentials, ca, cert, key string }

func newTargetAddCmd(cli *session.CLI) *cobra.Command {
	var t admin.TargetSpec
	var files targetFiles
	cmd := &cobra.Command{
		Use: "add NAME", Short: "Add or replace a target",
		Long: `Saves the URL, options and credentials of a target. An existing target with the same name is
replaced and keeps its pending events.

URL formats for each kind, without and with TLS:

  webhook   http://HOST:PORT/PATH       https://HOST:PORT/PATH
  kafka     kafka://HOST:PORT,HOST:PORT kafkas://HOST:PORT,HOST:PORT
  nats      nats://HOST:PORT            tls://HOST:PORT
  amqp      amqp://HOST:PORT/VHOST      amqps://HOST:PORT/VHOST
  redis     redis://HOST:PORT/DATABASE  rediss://HOST:PORT/DATABASE
  s3        http://HOST:PORT            https://HOST:PORT

An s3 target is a store that buckets are replicated to; see "holdfast admin replication --help".

The credentials file must have mode 0600 and can contain USER=..., PASSWORD=... and TOKEN=... lines.
Credentials are stored encrypted. Webhooks receive the token as "Authorization: Bearer TOKEN". For
s3 targets, USER is the access key and PASSWORD is the secret key; AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY are also accepted.`,
		Example: `  holdfast admin target add orders --kind webhook --url https://orders.example.com/s3 --target-credentials orders.env
  holdfast admin target add log --kind kafka --url kafka://kafka1:9092,kafka2:9092 --topic s3-events
  holdfast admin target add old --kind redis --url redis://redis:6379/0 --topic uploads --format minio`,
	}
	flags := cmd.Flags()
	flags.StringVar(&t.Kind, "kind", "", "kind of target: webhook, kafka, nats, amqp, redis or s3")
	flags.StringVar(&t.URL, "url", "", "`URL` of the target")
	flags.StringVar(&t.Format, "format", targets.FormatAWS, "message format: aws, or minio for receivers that expect EventName and Key")
	flags.StringVar(&t.Topic, "topic", "", "Kafka topic, NATS subject, AMQP routing key or Redis list")
	flags.StringVar(&t.Exchange, "exchange", "", "AMQP exchange (default: none; the routing key is used as the queue name)")
	batch := flags.Int("batch", 1, "maximum number of events per webhook request, up to 1000")
	cmdline.BoolVar(flags, &t.Core, "core", false, "publish to NATS without JetStream; disconnected subscribers miss events")
	cmdline.BoolVar(flags, &t.AllowHTTP, "allow-http", false, "allow an http:// URL for an s3 target; objects are sent unencrypted")
	cmdline.BoolVar(flags, &t.ReplicateSSEC, "replicate-sse-c", false, "send SSE-C objects to a Holdfast cluster as ciphertext")
	cmdline.PathVar(flags, &files.credentials, "target-credentials", "", "`file` with the credentials of the target, mode 0600")
	cmdline.PathVar(flags, &files.ca, "target-ca", "", "PEM `file` with the target's CA certificates (default: the system CAs)")
	cmdline.PathVar(flags, &files.cert, "target-client-cert", "", "PEM `file` with the client certificate for the target")
	cmdline.PathVar(flags, &files.key, "target-client-key", "", "PEM `file` with the client certificate's private key, mode 0600")
	cmdline.RequireFlags(cmd, "kind", "url")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		t.Batch = int64(*batch)
		return addTarget(ctx, s, args[0], t, files, func(added *targets.Status) string {
			return fmt.Sprintf("Added target %s. Its ARN is %s. To test it, run: holdfast admin target test %s",
				added.Name, added.ARN, plaintext.ShellWord(added.Name, "NAME"))
		})
	})
}

// addTarget adds a target with the secrets in files, and prints a message about it.
func addTarget(ctx context.Context, s *session.Session, name string, t admin.TargetSpec, files targetFiles, message func(*targets.Status) string) error {
	t.Name = name
	if err := files.load(t.Kind, &t.TargetSecrets); err != nil {
		return err
	}
	return session.Report(ctx, s, admin.AddTarget, t, message)
}

// load reads the credentials and TLS material for a target of the given kind into s.
func (t *targetFiles) load(kind string, s *admin.TargetSecrets) error {
	switch {
	case t.credentials == "":
	case kind == targets.S3:
		var err error
		if s.User, s.Password, err = loadS3Keys(t.credentials); err != nil {
			return err
		}
	default:
		values, err := secret.LoadValues(t.credentials, "USER", "PASSWORD", "TOKEN")
		if err != nil {
			return err
		}
		s.User, s.Password, s.Token = values["USER"], values["PASSWORD"], values["TOKEN"]
	}
	for _, file := range []struct {
		flag, path string
		into       *string
		read       func(string) (string, error)
	}{{"ca", t.ca, &s.CA, pki.ReadCertificates}, {"client-cert", t.cert, &s.Certificate, pki.ReadCertificates}, {"client-key", t.key, &s.Key, pki.ReadPEM}} {
		if file.path == "" {
			continue
		}
		var err error
		if *file.into, err = file.read(file.path); err != nil {
			return fmt.Errorf("--target-%s: %w", file.flag, err)
		}
	}
	return nil
}

// loadS3Keys reads the access key and secret key of an S3 target from a file. It falls back to the
// variables USER and PASSWORD, which other kinds of target use. They are tried last because an
// environment file may use the same names for something else.
func loadS3Keys(path string) (accessKey, secretKey string, err error) {
	if accessKey, secretKey, err = secret.LoadKeys(path); err == nil {
		return accessKey, secretKey, nil
	}
	values, fallbackErr := secret.LoadValues(path, "USER", "PASSWORD")
	if fallbackErr != nil || values["USER"] == "" || values["PASSWORD"] == "" {
		return "", "", err
	}
	return values["USER"], values["PASSWORD"], nil
}

// fetchTargets returns the status of the named target, or of all targets if name is empty.
func fetchTargets(ctx context.Context, s *session.Session, name string) ([]targets.Status, error) {
	all, err := admin.ListTargets.Call(ctx, s.Client, admin.None{})
	if err != nil || name == "" {
		return all, err
	}
	for i := range all {
		if all[i].Name == name {
			return all[i : i+1], nil
		}
	}
	return nil, fmt.Errorf("target %q does not exist; run \"holdfast admin target list\" to see all targets", name)
}

func newTargetListCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "list", Short: "List the targets and their ARNs", Long: "Lists the targets and the ARNs to use for them in notification configurations.",
		Example: "  holdfast admin target list",
	}, func(ctx context.Context, s *session.Session, _ []string) error {
		return session.Show(ctx, s, admin.ListTargets, admin.None{}, func(w *display.Screen, all []targets.Status) {
			if len(all) == 0 {
				fmt.Fprintln(w, "No targets. To add one, run: holdfast admin target add --help")
				return
			}
			targetTable(all).Print(w)
		})
	})
}

func targetTable(all []targets.Status) *display.Table {
	t := display.NewTable("NAME", "KIND", "ADDRESS", "FORMAT", "ARN", "ACCOUNTS", "SSE-C")
	for i := range all {
		target, ssec := &all[i], "-"
		switch {
		case target.ReplicateSSEC:
			ssec = "replicated"
		case target.Kind == targets.S3:
			ssec = "skipped"
		}
		t.AddRow(target.Name, target.Kind, target.URL, target.Format, target.ARN, formatGrants(target.Allow), ssec)
	}
	return t
}

func newTargetStatusCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "status [NAME]", Short: "Show the delivery status and backlog of targets",
		Long: `Shows, for each target, the time of the last delivery, the number of pending events and the age of
the oldest one, the number of dropped events, and the last error.

Events are dropped if a target does not accept them for so long that a bucket's backlog fills up.`,
		Example: "  holdfast admin target status\n  holdfast admin target status orders",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		name := strings.Join(args, "")
		all, err := fetchTargets(ctx, s, name)
		if err != nil {
			return err
		}
		return s.Print(all, func() { printTargetStatus(s.Out, all, name != "") })
	})
}

// printTargetStatus prints the backlog of each target and, if perBucket is set, of the first target's
// buckets.
func printTargetStatus(w *display.Screen, all []targets.Status, perBucket bool) {
	t := display.NewTable("NAME", "LAST DELIVERY", ">WAITING", ">BEHIND", ">DROPPED", "LAST ERROR")
	for i := range all {
		one := &all[i]
		behind := "-"
		if one.Backlog > 0 {
			behind = display.Duration(time.Duration(one.BacklogSeconds) * time.Second)
		}
		t.AddRow(one.Name, display.OptionalTimestamp(one.LastSuccess),
			display.Count(int64(one.Backlog)), behind, display.Count(int64(one.Dropped)), display.OrDash(one.LastError))
	}
	t.Print(w)
	if !perBucket || len(all[0].Buckets) == 0 {
		return
	}
	fmt.Fprintln(w)
	t = display.NewTable("BUCKET", ">WAITING", ">DROPPED")
	for _, b := range all[0].Buckets {
		t.AddRow(b.Bucket, display.Count(int64(b.Events)), display.Count(int64(b.Dropped)))
	}
	t.Print(w)
}

func newTargetTestCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "test NAME", Short: "Send a test event to a target", Long: `Sends an s3:TestEvent to a target and reports whether it was delivered.`,
		Example: "  holdfast admin target test orders",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		return session.Report(ctx, s, admin.TestTarget, admin.TargetRef{Target: args[0]}, func(map[string]string) string {
			return "Target " + args[0] + " accepted the test event."
		})
	})
}

func newTargetAllowCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "allow NAME ACCOUNT [BUCKET...]", Short: "Allow an account's buckets to use a target",
		Long: `Allows an account to use the target in the notification and replication rules of its buckets.
Deliveries use the target's credentials.

If you specify buckets, the account can replicate only to those buckets in the destination store,
plus any that you allowed earlier.`,
		Example: "  holdfast admin target allow orders research\n  holdfast admin target allow dr research research-copies",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		grant := admin.TargetGrant{TargetAccount: admin.TargetAccount{Target: args[0], Account: args[1]}, Buckets: args[2:]}
		return session.Report(ctx, s, admin.AllowTarget, grant, formatTargetUsers)
	})
}

func newTargetDenyCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "deny NAME ACCOUNT", Short: "Revoke an account's access to a target",
		Long:    "Revokes the access granted by \"holdfast admin target allow\". The account's rules are kept, and their\nevents are queued but not delivered.",
		Example: "  holdfast admin target deny orders research",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		return session.Report(ctx, s, admin.DenyTarget, admin.TargetAccount{Target: args[0], Account: args[1]}, formatTargetUsers)
	})
}

func formatTargetUsers(t *targets.Status) string {
	return fmt.Sprintf("Target %s can be used by %s.", t.Name, formatGrants(t.Allow))
}

// formatGrants describes the accounts that can use a target.
func formatGrants(grants []targets.Grant) string {
	if len(grants) == 0 {
		return "the first account, and accounts whose rules already use it"
	}
	var texts []string
	for _, g := range grants {
		text := g.Account
		if len(g.Buckets) > 0 {
			text += " (" + strings.Join(g.Buckets, ", ") + ")"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ", ")
}

func newTargetRemoveCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use: "remove NAME", Short: "Remove a target",
		Long: `Deletes a target and its credentials. From then on, events are discarded for buckets whose
notification configuration still refers to the target.`,
		Example: "  holdfast admin target remove orders",
	}
	force := cmdline.Bool(cmd, "force", "discard the target's pending events")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		return session.Report(ctx, s, admin.RemoveTarget, admin.TargetRemoval{Target: args[0], Force: *force}, func(map[string]string) string {
			return "Removed target " + args[0] + "."
		})
	})
}
