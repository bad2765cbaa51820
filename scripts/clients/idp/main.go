// Command idp is a local OpenID Connect provider for tests. It writes a signed token for each
// argument, prints its issuer URL, and serves its public key until standard input is closed:
//
//	idp [--address 127.0.0.1:0] [--path /realms/test] FILE=CLAIMS…
//
// CLAIMS is a JSON object. The iss, iat and exp claims are added automatically.
package main

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// tokenLifetime is the validity period of the issued tokens.
const tokenLifetime = 2 * time.Hour

func main() {
	address := flag.String("address", "127.0.0.1:0", "loopback `address` to listen on")
	path := flag.String("path", "", "`path` of the issuer")
	flag.Parse()
	if err := run(*address, *path, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "idp:", err)
		os.Exit(1)
	}
}

func run(address, issuerPath string, tokenSpecs []string) error {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	issuer := "http://localhost:" + fmt.Sprint(l.Addr().(*net.TCPAddr).Port) + issuerPath
	key := jose.JSONWebKey{Key: private, KeyID: "1", Algorithm: string(jose.RS256), Use: "sig"}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: key}, nil)
	if err != nil {
		return err
	}
	for _, t := range tokenSpecs {
		file, claims, _ := strings.Cut(t, "=")
		if err := writeToken(signer, issuer, file, claims); err != nil {
			return fmt.Errorf("token %s: %w", file, err)
		}
	}
	serveJSON := func(v any) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(v) // The client may have disconnected.
		}
	}
	mux := http.NewServeMux()
	mux.Handle("GET "+issuerPath+"/.well-known/openid-configuration", serveJSON(map[string]any{
		"issuer": issuer, "jwks_uri": issuer + "/keys", "response_types_supported": []string{"id_token"}, "subject_types_supported": []string{"public"},
		"id_token_signing_alg_values_supported": []string{"RS256"},
	}))
	mux.Handle("GET "+issuerPath+"/keys", serveJSON(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{key.Public()}}))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		_ = server.Close()
	}()
	fmt.Println(issuer)
	if err := server.Serve(l); err != http.ErrServerClosed { //nolint:errorlint // Serve does not wrap this error
		return err
	}
	return nil
}

func writeToken(signer jose.Signer, issuer, file, claimsJSON string) error {
	claims := map[string]any{}
	if err := json.Unmarshal([]byte(claimsJSON), &claims); err != nil {
		return err
	}
	now := time.Now()
	claims["iss"], claims["iat"], claims["exp"] = issuer, now.Unix(), now.Add(tokenLifetime).Unix()
	payload, err := json.Marshal(claims)
	if err != nil {
		return err
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		return err
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		return err
	}
	return os.WriteFile(file, []byte(token), 0o600)
}
