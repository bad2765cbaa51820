package local

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"holdfast/cli/cmdline"
	"holdfast/exchange/client"
	"holdfast/identity/sigv4"
)

// firstEnv returns the value of the first of the named variables that is not empty.
func firstEnv(names ...string) string {
	for _, name := range names {
		if value := cmdline.Unquote(os.Getenv(name)); value != "" {
			return value
		}
	}
	return ""
}

// AWSEndpointFromEnv returns the S3 endpoint from the standard AWS environment variables, or "".
func AWSEndpointFromEnv() string { return firstEnv("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL") }

// AWSRegionFromEnv returns the region from the standard AWS environment variables, or the default.
func AWSRegionFromEnv() string {
	return cmp.Or(firstEnv("AWS_REGION", "AWS_DEFAULT_REGION"), DefaultRegion)
}

// AWSCABundleFromEnv returns the path in AWS_CA_BUNDLE, or "".
func AWSCABundleFromEnv() string { return firstEnv("AWS_CA_BUNDLE") }

// AWSCredentialsFromEnv returns the credentials from the standard AWS environment variables.
func AWSCredentialsFromEnv() sigv4.Credentials {
	return sigv4.Credentials{AccessKey: firstEnv("AWS_ACCESS_KEY_ID"), SecretKey: firstEnv("AWS_SECRET_ACCESS_KEY"), SessionToken: firstEnv("AWS_SESSION_TOKEN")}
}

// S3ClientFromEnv returns an S3 client and its region, configured from the standard AWS environment
// variables. requiredBy names the command or flag that needs the client, for use in error messages.
func S3ClientFromEnv(requiredBy string, maxIdleConns int) (*client.Client, string, error) {
	region := AWSRegionFromEnv()
	address := AWSEndpointFromEnv()
	if address == "" {
		address = "https://s3." + region + ".amazonaws.com"
	}
	credentials := AWSCredentialsFromEnv()
	if credentials.AccessKey == "" || credentials.SecretKey == "" {
		return nil, "", errors.New(requiredBy + " requires AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; for a store other than AWS, also set AWS_ENDPOINT_URL")
	}
	ca := ""
	if path := AWSCABundleFromEnv(); path != "" {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, "", fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		ca = string(text)
	}
	c, err := client.New(address, ca, region, credentials, maxIdleConns)
	if err != nil {
		return nil, "", fmt.Errorf("AWS_ENDPOINT_URL: %w", err)
	}
	return c, region, nil
}
