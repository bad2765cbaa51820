// Package oidc discovers the keys of OpenID Connect identity providers and verifies their tokens.
//
// Terms:
//
//   - Issuer: the URL of a provider, as it appears in the iss claim of its tokens.
//   - Provider: an issuer with its accepted client IDs and certificates.
//   - Verifier: verifies tokens with the keys that providers publish, and caches those keys.
//   - SignIn: the provider and client ID that the operator configured for interactive sign-in.
//
// Invariants:
//
//   - Requests are sent only to registered providers and their key URLs. Tokens can trigger at most
//     one fetch per provider every ten seconds, and never determine the host.
//   - Redirects are rejected. Responses are limited in size and time.
//   - While a provider is unreachable, its cached keys remain valid for a day.
//   - Errors and logs contain no part of a token except its issuer, audience and timestamps.
//
// # Console sign-in
//
// GET /-/oidc requires no credentials and returns a SignIn as JSON. It returns {} if --oidc-issuer
// is not set, which disables OpenID Connect sign-in.
//
//	{"issuer": "https://id.example.com/realms/staff", "client_id": "holdfast", "scopes": ["openid"],
//	 "role_arn": "arn:aws:iam::123456789012:role/staff"}
//
// A web page signs a user in as follows:
//
//  1. Read the endpoints from ISSUER/.well-known/openid-configuration, after removing any trailing
//     slash from the issuer.
//  2. Run the authorization code flow with PKCE (S256), the client ID and all scopes. The client is
//     public and has no secret. The operator must register the page's address as a redirect URI,
//     and as a web origin for CORS.
//  3. Send the ID token, not the access token, to the node that served the page, as shown below.
//  4. Read the XML response. Its Credentials (AccessKeyId, SecretAccessKey, SessionToken,
//     Expiration) can sign requests for the s3, iam and sts services. On failure the response is an
//     ErrorResponse with a Code and a Message that can be shown to the user.
//
// The request in step 3 is:
//
//	POST / HTTP/1.1
//	Content-Type: application/x-www-form-urlencoded
//
//	Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=…&RoleSessionName=…&WebIdentityToken=…
//
// Set RoleArn to role_arn. If there is no role_arn, omit RoleArn, and a claim in the token lists
// the user's policies. RoleSessionName consists of 2 to 64 characters from A-Z a-z 0-9 _+=,.@- and
// appears in the session's ARN.
//
// This is a same-origin request, so the server sends no CORS headers for it. Steps 1 and 2 contact
// the provider, so connect-src in the page's Content-Security-Policy must include SignIn.Origin().
package oidc
