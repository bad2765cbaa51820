package iam

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/xmlio"
)

// XML namespaces of the responses.
const (
	namespaceIAM = "https://iam.amazonaws.com/doc/2010-05-08/"
	namespaceSTS = "https://sts.amazonaws.com/doc/2011-06-15/"
)

// response accumulates the XML result of an operation.
type response struct {
	*xmlio.Writer
	requestID string
	hasResult bool // the response includes a Result element even if it is empty
}

const responseBufferSize = 4 << 10 // bytes

func newResponse(requestID string) *response {
	return &response{Writer: xmlio.New(responseBufferSize), requestID: requestID}
}

func xmlNamespace(service string) string {
	if service == ServiceSTS {
		return namespaceSTS
	}
	return namespaceIAM
}

// send wraps the result in the response envelope and writes it to w.
func (r *response) send(w http.ResponseWriter, service, action string) {
	defer r.Free()
	out := xmlio.New(len(r.B) + responseBufferSize)
	defer out.Free()
	out.B = append(out.B, "<"+action+`Response xmlns="`+xmlNamespace(service)+`">`...)
	if r.hasResult || len(r.B) > len(xmlio.Header) {
		out.Open(action + "Result")
		out.B = append(out.B, r.B[len(xmlio.Header):]...)
		out.Close(action + "Result")
	}
	out.Open("ResponseMetadata")
	out.Elem("RequestId", r.requestID)
	out.Close("ResponseMetadata")
	out.Close(action + "Response")
	writeXML(w, http.StatusOK, r.requestID, out.B)
}

// sendError writes an error response to w.
func (r *response) sendError(w http.ResponseWriter, service string, status int, code, message string) {
	defer r.Free()
	out := xmlio.New(responseBufferSize)
	defer out.Free()
	fault := "Sender"
	if status >= http.StatusInternalServerError {
		fault = "Receiver"
	}
	out.B = append(out.B, `<ErrorResponse xmlns="`+xmlNamespace(service)+`">`...)
	out.Open("Error")
	out.Elem("Type", fault)
	out.Elem("Code", code)
	out.Elem("Message", message)
	out.Close("Error")
	out.Elem("RequestId", r.requestID)
	out.Close("ErrorResponse")
	writeXML(w, status, r.requestID, out.B)
}

func writeXML(w http.ResponseWriter, status int, requestID string, body []byte) {
	h := w.Header()
	h.Set("Content-Type", "text/xml")
	h.Set("Content-Length", strconv.Itoa(len(body)))
	h.Set("X-Amzn-Requestid", requestID)
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(body) // a write error means that the client disconnected
}

// writeElement writes an XML element, calling writeContent between its start and end tags.
func (r *response) writeElement(name string, writeContent func()) {
	r.Open(name)
	writeContent()
	r.Close(name)
}

// writeDate writes t with a precision of one second, as IAM does. It writes nothing if t is zero.
func (r *response) writeDate(name string, t time.Time) {
	if !t.IsZero() {
		r.Elem(name, t.UTC().Format("2006-01-02T15:04:05Z"))
	}
}

// writeDocument writes a percent-encoded policy document, as IAM does.
func (r *response) writeDocument(name, text string) {
	r.Elem(name, strings.ReplaceAll(url.QueryEscape(text), "+", "%20"))
}

// writeList writes a list element. It calls writeMember between the tags of each member.
func writeList[T any](r *response, element string, items []T, writeMember func(T)) {
	r.writeElement(element, func() {
		for _, item := range items {
			r.writeElement("member", func() { writeMember(item) })
		}
	})
}
