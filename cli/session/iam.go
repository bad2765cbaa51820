package session

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"holdfast/api/iam"
	"holdfast/identity/sigv4"
)

// IAMFields maps XML element names to their text content.
type IAMFields map[string]string

// CallIAM calls an IAM action and fetches all pages of the result. It returns the list entries from
// all pages, and the other fields of the last response.
func (c *Client) CallIAM(ctx context.Context, action string, args url.Values) (members []IAMFields, fields IAMFields, err error) {
	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	form := url.Values{"Action": {action}, "Version": {"2010-05-08"}}
	maps.Copy(form, args)
	for {
		var page []IAMFields
		if err := c.tryEndpoints(ctx, func(endpoint *url.URL) (err error) {
			page, fields, err = c.callIAMEndpoint(ctx, endpoint, form.Encode())
			return err
		}); err != nil {
			return nil, nil, err
		}
		members = append(members, page...)
		if fields["IsTruncated"] != "true" || fields["Marker"] == "" {
			return members, fields, nil
		}
		form.Set("Marker", fields["Marker"])
	}
}

func (c *Client) callIAMEndpoint(ctx context.Context, endpoint *url.URL, body string) (members []IAMFields, fields IAMFields, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint.String()+"/", strings.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	sum := sha256.Sum256([]byte(body))
	sigv4.Sign(r, c.Credentials, c.region, iam.ServiceIAM, time.Now(), hex.EncodeToString(sum[:]))
	status, text, err := c.send(endpoint, r)
	if err != nil {
		return nil, nil, err
	}
	if members, fields, err = parseIAMResponse(text); err != nil {
		return nil, nil, fmt.Errorf("%s sent an invalid response; check that it is the S3 address of a Holdfast node: %w", endpoint, err)
	}
	if status >= 300 {
		return nil, nil, &APIError{Status: status, Code: fields["Code"], Message: fields["Message"]}
	}
	return members, fields, nil
}

// parseIAMResponse flattens an IAM XML response. It returns the fields of each outermost <member>
// element, and the fields outside any member.
func parseIAMResponse(body []byte) (members []IAMFields, fields IAMFields, err error) {
	d := xml.NewDecoder(bytes.NewReader(body))
	fields = IAMFields{}
	into, depth, member := fields, 0, 0
	var value strings.Builder
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) && depth == 0 {
			return members, fields, nil
		}
		if err != nil {
			return nil, nil, err
		}
		switch t := token.(type) {
		case xml.StartElement:
			depth++
			value.Reset()
			if t.Name.Local == "member" && member == 0 {
				member, into = depth, IAMFields{}
				members = append(members, into)
			}
		case xml.CharData:
			value.Write(t)
		case xml.EndElement:
			if body := strings.TrimSpace(value.String()); body != "" {
				into[t.Name.Local] = body
			}
			value.Reset()
			if depth == member {
				member, into = 0, fields
			}
			depth--
		}
	}
}
