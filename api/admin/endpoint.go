package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"holdfast/identity/sigv4"
)

// Endpoint is the declaration of one route. The server dispatches and authorizes requests with it,
// and clients call the route through it.
//
// The fields of Request that have a query tag are the parameters of the route; see decodeQuery. If
// *Request implements secretBody, the route also has a body. Response is sent as JSON.
type Endpoint[Request, Response any] struct{ *route }

// route is the part of an Endpoint that does not depend on its types.
type route struct {
	name   string // method and path relative to Prefix, as in "GET status"
	action string // the policy action that the route requires; "" requires the root credentials
	option option
	params []string // the accepted query parameters
	// parseBody parses the body into a new request. It is nil if the route takes no body.
	parseBody func(text []byte) (request any, err error)
	handle    func(ctx context.Context, c *call, q url.Values) (response any, err error)
}

// option is a set of properties of a route.
type option uint

const (
	// readOnly marks a POST route that changes nothing. All other POST routes are logged, and are
	// rejected while a required audit log cannot be written.
	readOnly option = 1 << iota
	// asynchronous routes start a task, and respond with 202 without waiting for it.
	asynchronous
	// returnsSecret marks a route whose response contains a secret key.
	returnsSecret
	// slow marks a GET route that may take as long as a change.
	slow
	// nullable marks a route whose response may be null.
	nullable
	// anyCaller lets every authenticated caller use a route.
	anyCaller
	// streaming routes write their own response, and have no time limit. Their handler may return
	// an error only before it has started the response.
	streaming
)

func (r *route) is(o option) bool { return r.option&o != 0 }

func (r *route) mutates() bool { return strings.HasPrefix(r.name, http.MethodPost) && !r.is(readOnly) }

// call holds what a handler needs: the server's configuration and the authorized request.
type call struct {
	*Server
	writer   http.ResponseWriter
	request  *http.Request
	identity sigv4.Identity
	root     bool // the request was signed with the server's root key
	route    *route
	body     any // the result of route.parseBody
}

// secretBody is implemented by requests that contain a secret. Secrets are sent in the body, and
// only over TLS, because query parameters are logged.
type secretBody interface {
	formatBody() ([]byte, error)
	// parseBody must not quote text in its errors.
	parseBody(text []byte) error
}

// None is the request of an endpoint that has no parameters.
type None struct{}

// declare returns the endpoint with the given method and path, which requires a policy action.
// identity/policy/admin.go assigns the actions to policies. The server serves the endpoints that
// are listed in Config.routes.
func declare[Request, Response any](
	name, action string, handle func(context.Context, *call, Request) (Response, error), options ...option,
) Endpoint[Request, Response] {
	r := &route{name: name, action: action}
	for _, o := range options {
		r.option |= o
	}
	for p := range queryParams(new(Request)) {
		r.params = append(r.params, p.name)
	}
	if _, ok := any(new(Request)).(secretBody); ok {
		r.parseBody = func(text []byte) (any, error) {
			request := new(Request)
			return request, any(request).(secretBody).parseBody(text)
		}
	}
	r.handle = func(ctx context.Context, c *call, q url.Values) (any, error) {
		request, hasBody := c.body.(*Request)
		if !hasBody {
			request = new(Request)
		}
		if err := decodeQuery(q, request); err != nil {
			return nil, err
		}
		return handle(ctx, c, *request)
	}
	return Endpoint[Request, Response]{r}
}

// Message is an encoded request.
type Message struct {
	Method, Path string
	Query        url.Values
	// Secret is the body, or nil. It must only be sent over TLS.
	Secret []byte
	// Slow is set if the server may need up to a minute to respond.
	Slow bool
}

// Transport signs and sends messages.
type Transport interface {
	// Send sends m and decodes the JSON response into result. Every message is safe to retry.
	Send(ctx context.Context, m Message, result any) error
}

// Encode returns the message for a request. Most clients use Call instead.
func (e Endpoint[Request, Response]) Encode(request Request) (m Message, err error) {
	method, path, _ := strings.Cut(e.name, " ")
	m = Message{Method: method, Path: Prefix + path, Query: encodeQuery(&request), Slow: method == http.MethodPost || e.is(slow)}
	if body, ok := any(&request).(secretBody); ok {
		m.Secret, err = body.formatBody()
	}
	return m, err
}

// CallInto is like Call, but decodes the response into a value of the caller's choice.
func (e Endpoint[Request, Response]) CallInto(ctx context.Context, t Transport, request Request, result any) error {
	m, err := e.Encode(request)
	if err != nil {
		return err
	}
	return t.Send(ctx, m, result)
}

// Call sends a request through t and returns the response.
func (e Endpoint[Request, Response]) Call(ctx context.Context, t Transport, request Request) (response Response, err error) {
	err = e.CallInto(ctx, t, request, &response)
	if v := reflect.ValueOf(response); err == nil && v.Kind() == reflect.Pointer && v.IsNil() && !e.is(nullable) {
		err = fmt.Errorf("admin: the response to %s is empty", e.name)
	}
	return response, err
}
