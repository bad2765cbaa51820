package admin

import (
	"context"
	"errors"

	"holdfast/cluster/operations"
	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// SchemeOperator changes how data is erasure coded.
type SchemeOperator interface {
	PlanScheme(ctx context.Context, scheme string) (operations.SchemePlan, error)
	SetScheme(ctx context.Context, scheme string, allowWeaker bool) (operations.SchemePlan, error)
	SetFullWidth(ctx context.Context, full bool) (operations.Settings, error)
}

// SchemeRef is the request of PlanScheme.
type SchemeRef struct {
	Scheme string `query:"scheme"` // K+M
}

// SchemeChange is the request of SetScheme.
type SchemeChange struct {
	Scheme      string `query:"scheme"`
	AllowWeaker bool   `query:"allow_weaker"`
}

// SchemeWidth is the request of SetSchemeWidth.
type SchemeWidth struct {
	Width string `query:"width"` // "by-size" or "full"
}

func schemeRoutes() []*route {
	return []*route{PlanScheme.route, SetScheme.route, SetSchemeWidth.route}
}

// PlanScheme returns the effect and the cost of a scheme change.
var PlanScheme = declare("GET scheme/set", policy.AdminServerInfo, func(ctx context.Context, c *call, r SchemeRef) (operations.SchemePlan, error) {
	return c.cfg.Operator.PlanScheme(ctx, r.Scheme)
})

// SetScheme changes the scheme. Only root may allow a weaker scheme, because it increases the risk
// of data loss.
var SetScheme = declare("POST scheme/set", policy.AdminConfigUpdate, func(ctx context.Context, c *call, r SchemeChange) (operations.SchemePlan, error) {
	plan, err := c.cfg.Operator.SetScheme(ctx, r.Scheme, r.AllowWeaker && c.root)
	if e, ok := errors.AsType[*operations.RejectedError](err); ok && e.Code == operations.CodeLowerTolerance && !c.root {
		err = &access.Error{Code: access.CodeAccessDenied, Message: "A scheme that tolerates fewer failures requires the server's root credentials."}
	}
	return plan, err
})

// SetSchemeWidth sets whether small objects have fewer data shards (`by-size`) or not (`full`).
var SetSchemeWidth = declare("POST scheme/width", policy.AdminConfigUpdate, func(ctx context.Context, c *call, r SchemeWidth) (operations.Settings, error) {
	if r.Width != "full" && r.Width != "by-size" {
		return operations.Settings{}, invalid("width must be by-size or full, got %q", r.Width)
	}
	return c.cfg.Operator.SetFullWidth(ctx, r.Width == "full")
})
