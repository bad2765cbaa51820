// Package miniomode implements --minio-compatible. It translates MinIO's command line, and the
// environment variables of MinIO's and Bitnami's images, into ordinary flags of "holdfast server".
// No other package behaves differently in this mode.
//
// Holdfast's own flags, variables and configuration file take precedence over the translation.
package miniomode

// Flag is the name of the flag that turns the mode on.
const Flag = "minio-compatible"
