// Package bootstrap creates buckets, policies, groups, users and access keys from a configuration
// file. It changes only the settings that differ from the file and never deletes buckets or users,
// so a node can safely apply the same file on every start.
package bootstrap
