package servercmd

import (
	"io"
	"strings"
	"text/template"
)

// devBanner holds the data for the startup message of "holdfast dev". The message includes client
// commands that the user can copy and paste.
type devBanner struct {
	Version  string
	Endpoint string // for example https://127.0.0.1:9000
	Console  bool
	Region   string
	Drives   int
	Scheme   string
	Parity   int
	Dir      string
	Access   string
	// Secret is the root password. It is not shown if it came from the environment, because the
	// user already has it.
	Secret          string
	FromEnvironment bool
	// InFile makes the banner refer to the credentials file instead of printing the password. It is
	// set if the output is not a terminal, because such output may end up in a log.
	InFile          bool
	CredentialsFile string
	CA              string
	Key             string // base64-encoded SSE-C key for the examples
}

// RawKey returns Key without base64 padding, as mc requires.
func (b devBanner) RawKey() string { return strings.TrimRight(b.Key, "=") }

// LoadCommand returns the shell command that exports the variables in the credentials file.
func (b devBanner) LoadCommand() string {
	return "set -a; . " + singleQuote(b.CredentialsFile) + "; set +a"
}

// QuotedCA returns CA as one shell word.
func (b devBanner) QuotedCA() string { return singleQuote(b.CA) }

func singleQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

const devBannerTemplate = `
Holdfast {{.Version}} is ready. {{.Drives}} drive{{if ne .Drives 1}}s{{end}} in {{.Dir}}, scheme {{.Scheme}} ({{if .Parity}}any {{.Parity}}{{else}}no drive{{end}} can fail). Press Ctrl-C to stop the server; the data is kept for the next start.

  endpoint     {{.Endpoint}}      (HTTP works on the same port, but not for SSE-C)
{{- if .Console}}
  console      {{.Endpoint}}/-/console/
{{- end}}
{{- if .FromEnvironment}}
  credentials  {{if .InFile}}in {{.CredentialsFile}} (mode 0600){{else}}from HOLDFAST_ROOT_USER and HOLDFAST_ROOT_PASSWORD{{end}}
{{- else}}
  access key   {{.Access}}
  secret key   {{.Secret}}
               both saved in {{.CredentialsFile}} (mode 0600)
{{- end}}
  CA           {{.CA}}

AWS CLI
{{- if .InFile}}
  {{.LoadCommand}}
{{- end}}
{{- if .FromEnvironment}}
  export AWS_ACCESS_KEY_ID="$HOLDFAST_ROOT_USER" AWS_SECRET_ACCESS_KEY="$HOLDFAST_ROOT_PASSWORD" AWS_DEFAULT_REGION={{.Region}}
{{- else}}
  export AWS_ACCESS_KEY_ID={{.Access}} AWS_SECRET_ACCESS_KEY={{.Secret}} AWS_DEFAULT_REGION={{.Region}}
{{- end}}
  export AWS_ENDPOINT_URL={{.Endpoint}} AWS_CA_BUNDLE={{.QuotedCA}}
  [ -e demo.key ] || (umask 077; openssl rand 32 > demo.key)
  aws s3 mb s3://demo
  echo hello | aws s3 cp - s3://demo/hello --sse-c AES256 --sse-c-key fileb://demo.key
  aws s3 cp s3://demo/hello - --sse-c AES256 --sse-c-key fileb://demo.key

mc
{{- if .InFile}}
  {{.LoadCommand}}
{{- end}}
  mkdir -p ~/.mc/certs/CAs && cp {{.QuotedCA}} ~/.mc/certs/CAs/holdfast-dev.pem
{{- if .FromEnvironment}}
  mc alias set holdfast {{.Endpoint}} "$HOLDFAST_ROOT_USER" "$HOLDFAST_ROOT_PASSWORD"
{{- else}}
  mc alias set holdfast {{.Endpoint}} {{.Access}} {{.Secret}}
{{- end}}
  mc mb --ignore-existing holdfast/demo
  echo hello | mc pipe --enc-c "holdfast/demo/={{.RawKey}}" holdfast/demo/hello-mc
  mc cat --enc-c "holdfast/demo/={{.RawKey}}" holdfast/demo/hello-mc

boto3 (python3)
{{- if .InFile}}
  # Run this in the shell before you start python3: {{.LoadCommand}}
{{- end}}
  import base64, boto3, botocore.config{{if .FromEnvironment}}, os{{end}}
  s3 = boto3.client("s3", endpoint_url="{{.Endpoint}}", verify={{printf "%q" .CA}}, region_name="{{.Region}}",
                    config=botocore.config.Config(signature_version="s3v4"),  # otherwise boto3 presigns with Signature Version 2
{{- if .FromEnvironment}}
                    aws_access_key_id=os.environ["HOLDFAST_ROOT_USER"], aws_secret_access_key=os.environ["HOLDFAST_ROOT_PASSWORD"])
{{- else}}
                    aws_access_key_id="{{.Access}}", aws_secret_access_key="{{.Secret}}")
{{- end}}
  key = dict(SSECustomerAlgorithm="AES256", SSECustomerKey=base64.b64decode("{{.Key}}"))
  if "demo" not in [b["Name"] for b in s3.list_buckets()["Buckets"]]: s3.create_bucket(Bucket="demo")
  s3.put_object(Bucket="demo", Key="hello-boto3", Body=b"hello\n", **key)
  print(s3.get_object(Bucket="demo", Key="hello-boto3", **key)["Body"].read())

The example SSE-C key above changes on every start, and Holdfast does not store it. To create your own, run "holdfast key new".

`

func (b devBanner) print(w io.Writer) error {
	t, err := template.New("guide").Parse(strings.TrimPrefix(devBannerTemplate, "\n"))
	if err != nil {
		return err
	}
	return t.Execute(w, b)
}
