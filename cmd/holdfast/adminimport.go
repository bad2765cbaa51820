package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/exchange/importer"
	"holdfast/internal/pki"
	"holdfast/internal/secret"
	"holdfast/internal/shell"
)

func (f *adminFlags) newImport() *cobra.Command {
	return family("import", "Move buckets from another Holdfast, MinIO or another S3 store", `Copies buckets of another store with all versions, while clients go on using that store:

  1. Add the old store as a source: "holdfast admin import source add".
  2. From Holdfast or MinIO, take users and access keys over: "holdfast admin import users".
  3. Start the copy: "holdfast admin import start". It runs in the cluster, and repeats until the switch.
  4. When "holdfast admin import status" shows passes without new versions, give the clients the new address.
  5. At the same time, run "holdfast admin import switch". It makes a last pass and then allows writes here.

The old store is only read. Until step 5, clients cannot write to the imported buckets here.`,
		`  holdfast admin import source add old --url https://minio:9000 --credentials-file old.env --ca old-ca.pem
  holdfast admin import plan old
  holdfast admin import users old
  holdfast admin import start old
  holdfast admin import status old --watch
  holdfast admin import switch old
  holdfast admin import verify old
  holdfast admin import finish old`,
		f.newImportSource(), f.newImportPlan(), f.newImportUsers(), f.newImportStart(), f.newImportStatus(),
		f.newImportChange("stop", "Pause an import", "Pauses the copy. What is copied stays. \"holdfast admin import start\" continues."),
		f.newImportSkip(), f.newImportSwitch(), f.newImportVerify(), f.newImportFinish())
}

func (f *adminFlags) newImportSource() *cobra.Command {
	return family("source", "Add and list the stores to import from", "Adds and lists the stores that buckets are imported from. Their secret keys are stored encrypted.",
		"  holdfast admin import source list", f.newSourceAdd(), f.newSourceList())
}

func (f *adminFlags) newSourceAdd() *cobra.Command {
	var address, credentials, ca, region string
	cmd := &cobra.Command{
		Use: "add NAME", Short: "Add a store to import from",
		Long: `Stores the address and the credentials of a store, after a test request. A source of the same name is replaced.

The credentials file has the lines MINIO_ROOT_USER and MINIO_ROOT_PASSWORD, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and
mode 0600. The keys must be allowed to list and read all buckets to import. For a Holdfast cluster, use its root credentials. The cluster connects to this address only, and follows
no redirect.

In this command, --credentials-file, --ca and --region are those of the source. For the cluster, use the environment variables
HOLDFAST_CREDENTIALS_FILE, HOLDFAST_CA and HOLDFAST_REGION.`,
		Example: "  holdfast admin import source add old --url https://minio:9000 --credentials-file old.env --ca old-ca.pem",
		Args:    cobra.ExactArgs(1),
	}
	send := f.run(func(ctx context.Context, s *session, args []string) error {
		keys, err := sourceKeys(credentials, ca)
		if err != nil {
			return err
		}
		body, err := json.Marshal(keys)
		if err != nil {
			return err
		}
		var added importer.Source
		if err := s.client.sendSecret(ctx, "imports/sources/add", url.Values{"source": args, "url": {address}, "region": {region}}, string(body), &added); err != nil {
			return err
		}
		return s.tell(&added, "Added the source %s (%s).", added.Name, added.URL)
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		// Read the shared flags that this command's flags shadow from the environment.
		for up := cmd.Parent(); up != nil; up = up.Parent() {
			if err := fromEnv(up.PersistentFlags()); err != nil {
				return err
			}
		}
		return send(cmd, args)
	}
	cmd.Flags().StringVar(&address, "url", "", "`address` of the store, for example https://minio:9000")
	pathVar(cmd.Flags(), &credentials, "credentials-file", "", "`file` with the access key and secret key of the store, mode 0600")
	pathVar(cmd.Flags(), &ca, "ca", "", "PEM `file` with the CA certificates of the store (default: the system's)")
	cmd.Flags().StringVar(&region, "region", "us-east-1", "region of the store, used to sign requests")
	for _, name := range []string{"url", "credentials-file"} {
		_ = cmd.MarkFlagRequired(name)
	}
	return cmd
}

func sourceKeys(credentials, ca string) (k admin.SourceKeys, err error) {
	if k.AccessKey, k.SecretKey, err = secret.LoadKeys(credentials); err != nil || ca == "" {
		return k, err
	}
	if k.CA, err = pki.ReadCertificates(ca); err != nil {
		return k, fmt.Errorf("--ca: %w", err)
	}
	return k, nil
}

func (f *adminFlags) newSourceList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the stores to import from", Long: "Lists the sources with their addresses and access keys.", Example: "  holdfast admin import source list", Args: cobra.NoArgs,
		RunE: f.run(func(ctx context.Context, s *session, _ []string) error {
			var all []importer.Source
			if err := s.client.look(ctx, "imports/sources", nil, &all); err != nil {
				return err
			}
			if s.json {
				return s.printJSON(all)
			}
			t := newTable("NAME", "URL", "ACCESS KEY", "ADDED")
			for i := range all {
				t.add(all[i].Name, all[i].URL, all[i].AccessKey, pointText(all[i].Added))
			}
			return t.write(s.out)
		}),
	}
}

func (f *adminFlags) newImportPlan() *cobra.Command {
	return &cobra.Command{
		Use: "plan SOURCE [BUCKET...]", Short: "Show what an import would copy",
		Long:    "Counts keys, versions and bytes of the source's buckets for up to 40 seconds, and lists what cannot be taken over. Changes nothing.",
		Example: "  holdfast admin import plan old\n  holdfast admin import plan old photos backups", Args: cobra.MinimumNArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			if !s.json {
				fmt.Fprintln(s.out, "Counting at the source, for 40 seconds at most.")
			}
			var all []importer.PlannedBucket
			if err := s.client.lookLong(ctx, "imports/plan", importArgs(args), &all); err != nil {
				return err
			}
			if s.json {
				return s.printJSON(all)
			}
			t := newTable("BUCKET", ">KEYS", ">VERSIONS", ">SIZE", "NOTE")
			for i := range all {
				b := &all[i]
				more, notes := "", []string{}
				if !b.Complete {
					more = "+"
				}
				if b.Problem != "" {
					notes = append(notes, b.Problem)
				}
				if b.Renamed > 0 {
					notes = append(notes, countText(b.Renamed)+" versions get a new version ID")
				}
				t.add(b.Name, countText(b.Keys)+more, countText(b.Versions)+more, bytesText(b.Bytes)+more, strings.Join(notes, "; "))
			}
			if err := t.write(s.out); err != nil {
				return err
			}
			for i := range all {
				printSettings(s.out, all[i].Name, all[i].Settings, all[i].Notes)
			}
			return nil
		}),
	}
}

// importQuery converts the arguments SOURCE [BUCKET...] to query parameters.
func importArgs(args []string) url.Values {
	q := url.Values{"source": args[:1]}
	if len(args) > 1 {
		q.Set("buckets", strings.Join(args[1:], ","))
	}
	return q
}

func (f *adminFlags) newImportUsers() *cobra.Command {
	var root string
	cmd := &cobra.Command{
		Use: "users SOURCE", Short: "Copy users, groups, policies and access keys from Holdfast or MinIO",
		Long: `Copies users, groups, policies and access keys, with their secret keys, so clients change nothing but the address. Users, groups and policies
that exist here stay as they are, and lend nobody their rights. The output lists what cannot be copied, with reasons.

From Holdfast, accounts, roles and identity providers come along, too. The source needs its root credentials and an https:// address. Run the command
again to copy later changes: until the switch, users and policies that were copied follow the source. Delete users here that were deleted there. The
output lists access keys that the source does not have any more; they stay valid until you delete them.

A user of the same name is taken for the same only if a secret key is the same.

From MinIO, a service account becomes an access key with the same limits.

The root user of the source is not copied. To copy its other access keys or its service accounts, name it with --root. They become keys of a user of
that name, who can use all buckets and administer nothing.`,
		Example: "  holdfast admin import users old\n  holdfast admin import users old --root minioadmin", Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			q := url.Values{"source": args}
			if root != "" { // Send it only when set, because 0.2.0 nodes do not support this parameter.
				q.Set("root", root)
			}
			var u importer.ImportedUsers
			if err := s.client.change(ctx, "imports/users", q, &u); err != nil {
				return err
			}
			if s.json {
				return s.printJSON(&u)
			}
			fmt.Fprintf(s.out, "Copied %s. %d existed here already.\n", countedUsers(&u), u.Kept)
			for _, text := range u.Notes {
				fmt.Fprintf(s.out, "- %s\n", printable(text))
			}
			return nil
		}),
	}
	cmd.Flags().StringVar(&root, "root", "", "`name` of the root user of the source (MINIO_ROOT_USER)")
	return cmd
}

// formatImportedCounts summarizes the number of imported IAM entities. Accounts, roles and identity
// providers are omitted if there are none, because only Holdfast sources have them.
func countedUsers(u *importer.ImportedUsers) string {
	var more []string
	for _, m := range []struct {
		n    int
		what string
	}{{u.Accounts, "account"}, {u.Roles, "role"}, {u.Providers, "identity provider"}} {
		if m.n > 0 {
			more = append(more, plural(m.n, m.what)+", ")
		}
	}
	return strings.Join(more, "") + fmt.Sprintf("%s, %s, %s and %s", plural(u.Users, "user"), plural(u.Groups, "group"), countedPolicies(u.Policies), plural(u.AccessKeys, "access key"))
}

func countedPolicies(n int) string {
	if n == 1 {
		return "1 policy"
	}
	return strconv.Itoa(n) + " policies"
}

func (f *adminFlags) newImportStart() *cobra.Command {
	var parallel int
	var rate string
	cmd := &cobra.Command{
		Use: "start SOURCE [BUCKET...]", Short: "Start or continue an import",
		Long: `Copies the named buckets, or all buckets of the source. Run it again to add buckets, to change the limits, or to continue after a stop.

The copy runs in the cluster and repeats until the switch: each pass copies what has changed at the source. Clients can read the
buckets here, but not write to them.`,
		Example: "  holdfast admin import start old\n  holdfast admin import start old photos --parallel 8 --rate 50MiB", Args: cobra.MinimumNArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			q := importArgs(args)
			bytes := int64(0)
			if rate != "" && rate != "0" {
				var err error
				if bytes, err = rateOf(rate); err != nil {
					return fmt.Errorf("--rate: %w", err)
				}
			}
			q.Set("bytes_per_second", strconv.FormatInt(bytes, 10))
			q.Set("parallel", strconv.Itoa(parallel))
			var j importer.Job
			if err := s.client.change(ctx, "imports/start", q, &j); err != nil {
				return err
			}
			return s.tell(&j, "The cluster imports %s from %s. To see the progress, run: holdfast admin import status %s --watch", plural(len(j.Buckets), "bucket"), j.Source, shell.Word(j.Source, "SOURCE"))
		}),
	}
	cmd.Flags().IntVar(&parallel, "parallel", 0, "number of keys to copy at the same time, up to 64 (default 16, or as before)")
	cmd.Flags().StringVar(&rate, "rate", "", "highest rate, for example 50MiB per second (default: no limit)")
	return cmd
}

// newImportActionCmd returns a command that applies verb to an import and prints the resulting
// state.
func (f *adminFlags) newImportChange(verb, short, long string) *cobra.Command {
	return &cobra.Command{
		Use: verb + " SOURCE", Short: short, Long: long, Example: "  holdfast admin import " + verb + " old", Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			var j importer.Job
			if err := s.client.change(ctx, "imports/"+verb, url.Values{"source": args}, &j); err != nil {
				return err
			}
			return s.tell(&j, "The import from %s is %s.", j.Source, j.State)
		}),
	}
}

func (f *adminFlags) newImportSkip() *cobra.Command {
	return &cobra.Command{
		Use: "skip SOURCE BUCKET...", Short: "Leave buckets out of an import",
		Long: `Leaves buckets out of an import, for example because a bucket of the same name is here already. Objects that were copied stay, and
clients can write to the buckets here. To import them after all, name them in "holdfast admin import start".`,
		Example: "  holdfast admin import skip old photos", Args: cobra.MinimumNArgs(2),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			var j importer.Job
			if err := s.client.change(ctx, "imports/skip", importArgs(args), &j); err != nil {
				return err
			}
			return s.tell(&j, "%s left in the import from %s.", plural(len(j.Buckets), "bucket"), j.Source)
		}),
	}
}

func (f *adminFlags) newImportSwitch() *cobra.Command {
	var force, compare bool
	cmd := &cobra.Command{
		Use: "switch SOURCE", Short: "Let clients write here",
		Long: `Makes one more pass over the buckets, and then lets clients write to the buckets here. Give the clients the new address before:
writes to the old store during or after the pass are not copied.

If you started the import of all buckets, the command refuses to leave out those that were made at the source since: start again to copy them, or skip them.

The pass copies what has changed, but objects over 1 MiB come without their data first. The data follows in the background. Clients can
use these objects at once: reads go through to the old store. "holdfast admin import status" counts them.

A pass finds new versions, but not new tags and locks of versions that were copied before. With --compare, the last pass finds these as well. It takes
as long as "holdfast admin import verify" then, and clients cannot write to the buckets here meanwhile.

If keys cannot be copied, the command shows them and waits, and each further pass tries them again. With --force, the switch leaves them out.`,
		Example: "  holdfast admin import switch old\n  holdfast admin import switch old --compare", Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			var j importer.Job
			q := url.Values{"source": args, "force": {strconv.FormatBool(force)}}
			if compare { // Send it only when set, because older nodes do not support this parameter.
				q.Set("compare", "true")
			}
			if err := s.client.change(ctx, "imports/switch", q, &j); err != nil {
				return err
			}
			return s.watchImport(ctx, args[0], func(st *importer.Status) bool { return st.State == importer.Switched })
		}),
	}
	boolVar(cmd.Flags(), &force, "force", false, "switch even if some keys cannot be copied")
	boolVar(cmd.Flags(), &compare, "compare", false, "compare metadata, tags and locks of all versions in the last pass")
	return cmd
}

func (f *adminFlags) newImportFinish() *cobra.Command {
	var abandon bool
	cmd := &cobra.Command{
		Use: "finish SOURCE", Short: "Forget a source after the switch",
		Long: `Deletes the address and the credentials of the source, and the state of the import. The copied buckets stay.

The command refuses to do so while the old store still has data that clients can read here.`,
		Example: "  holdfast admin import finish old", Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			var done struct {
				Finished bool `json:"finished"`
			}
			if err := s.client.change(ctx, "imports/finish", url.Values{"source": args, "abandon": {strconv.FormatBool(abandon)}}, &done); err != nil {
				return err
			}
			return s.tell(done, "The cluster has forgotten the source %s.", args[0])
		}),
	}
	boolVar(cmd.Flags(), &abandon, "abandon", false, "end the import now: copied objects stay, clients can write to the buckets, and data that is only at the source is lost here")
	return cmd
}
