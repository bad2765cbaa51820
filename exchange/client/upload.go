package client

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"holdfast/identity/sigv4"
)

// Upload is a multipart upload in progress.
type Upload struct {
	client      *Client
	bucket, key string
	id          string
	parts       []part
}

type part struct {
	PartNumber int
	ETag       string
}

// CreateMultipartUpload starts a multipart upload.
func (c *Client) CreateMultipartUpload(ctx context.Context, bucket, key string, header http.Header) (*Upload, error) {
	res, err := c.Do(ctx, http.MethodPost, bucket, key, url.Values{"uploads": {""}}, header, nil)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	var begun struct{ UploadId string } //nolint:revive,staticcheck // the name of the XML element
	if err := xml.NewDecoder(io.LimitReader(res.Body, MaxDocumentSize)).Decode(&begun); err != nil || begun.UploadId == "" {
		return nil, fmt.Errorf("%w: the response has no upload ID", ErrUnavailable)
	}
	return &Upload{client: c, bucket: bucket, key: key, id: begun.UploadId}, nil
}

// NextPartQuery returns the query parameters for uploading the next part. The part number advances
// only when AddPart is called.
func (u *Upload) NextPartQuery() url.Values {
	return url.Values{"uploadId": {u.id}, "partNumber": {strconv.Itoa(len(u.parts) + 1)}}
}

// AddPart records the ETag of a successfully uploaded part.
func (u *Upload) AddPart(etag string) { u.parts = append(u.parts, part{len(u.parts) + 1, etag}) }

// Complete assembles the uploaded parts into an object.
func (u *Upload) Complete(ctx context.Context) error {
	list, err := xml.Marshal(struct {
		XMLName xml.Name `xml:"http://s3.amazonaws.com/doc/2006-03-01/ CompleteMultipartUpload"`
		Part    []part
	}{Part: u.parts})
	if err != nil {
		return err
	}
	answer, err := u.client.PostSlow(ctx, u.bucket, u.key, url.Values{"uploadId": {u.id}}, list)
	if err != nil {
		return err
	}
	return embeddedError(answer, "cannot complete multipart upload: ")
}

// embeddedError returns the error contained in the body of a 200 response, or nil if there is none.
// S3 uses such responses to report the failure of a long-running operation.
func embeddedError(body []byte, prefix string) error {
	response := struct {
		XMLName xml.Name
		Error
	}{}
	if xml.Unmarshal(body, &response) != nil || response.XMLName.Local == "Error" {
		return &Error{Status: http.StatusOK, Code: response.Code, Message: prefix + response.Message}
	}
	return nil
}

// Copy copies a version to a new object in the same store and returns the new version ID. The
// header carries any additional copy options.
func (c *Client) Copy(ctx context.Context, bucket, key string, src *Version, header http.Header) (string, error) {
	header.Set("X-Amz-Copy-Source", sigv4.EscapePath("/"+bucket+"/"+src.Key)+"?versionId="+url.QueryEscape(src.ID))
	res, err := c.Do(ctx, http.MethodPut, bucket, key, nil, header, nil)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(res.Body, maxErrorSize))
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return res.Header.Get("X-Amz-Version-Id"), embeddedError(answer, "")
}

// Abort cancels the upload and discards its parts.
func (u *Upload) Abort(ctx context.Context) error {
	_, err := u.client.DoHeader(ctx, http.MethodDelete, u.bucket, u.key, url.Values{"uploadId": {u.id}}, nil, nil)
	return err
}
