// Package admin implements the JSON API for operators under /-/admin/v1/. It exposes
// cluster/operations and exchange/importer over HTTP. Requests are signed with SigV4, like S3
// requests. Arguments are passed in the query string, and only secrets are sent in the body.
//
// Each route is declared once, as an Endpoint that holds its method and path, the action that it
// requires, its request and response types, and its handler. Dispatch, parsing, authorization and
// the typed client (Endpoint.Call) derive from the declaration. So does the table of routes in
// docs/reference/generated/reference.md, which takes its descriptions from the doc comments.
//
// Errors have the form {"code": …, "message": …}. The codes are defined in cluster/operations and
// are stable.
//
// The root user may use every route. Administrators may use the routes whose actions their policies
// allow. A route without an action requires the root credentials. Every mutating call is logged with
// its caller and its result, and is safe to retry.
package admin
