// Package lifecycle parses and evaluates a bucket's LifecycleConfiguration. Parse validates the
// document, and Config determines which action applies to a version or multipart upload, and when.
// The caller supplies the object's state and the length of a day; the package never reads a clock.
//
// A Decision does not authorize a deletion. Object lock is checked when the action is executed.
package lifecycle
