package local

// DefaultEndpoint is the address of a local server with the default settings.
const DefaultEndpoint = "https://127.0.0.1:9000"

// Paths of the CA certificate and the root credentials, relative to docker-compose.yml.
const (
	ComposeCA          = "ca.pem"
	ComposeCredentials = ".env"
)

// DefaultRegion is used if --region is unset or empty.
const DefaultRegion = "us-east-1"
