// Package miniomode implements --minio-compatible. It translates MinIO's command line, and the
// environment variables of MinIO's and Bitnami's images, into ordinary flags of "holdfast server".
// On drives that MinIO has written, it also translates the settings that MinIO has stored, and
// selects the directories for the takeover.
//
// Holdfast's own flags, variables and configuration file take precedence over the translation.
package miniomode

// Flag is the name of the flag that turns the mode on.
const Flag = "minio-compatible"
