package telemetry

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"holdfast/internal/redact"
)

// NewLogger creates the process's logger. The format must be "text" or "json", and the level must
// be "debug", "detail", "info", "warn" or "error". Each line includes the request ID from its
// context, if any (see WithRequestID). The secrets of presigned URLs are redacted.
func NewLogger(w io.Writer, format, level string) (*slog.Logger, error) {
	var l slog.Level
	if strings.EqualFold(level, levelDetailName) {
		l = LevelDetail
	} else if err := l.UnmarshalText([]byte(level)); err != nil || strings.ContainsAny(level, "+-") {
		return nil, fmt.Errorf("--log-level %q is invalid: use debug, detail, info, warn or error", level)
	}
	opts := &slog.HandlerOptions{Level: l, ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
		return redactAttr(replaceDetailLevel(groups, a))
	}}
	var h slog.Handler
	switch format {
	case "text":
		h = slog.NewTextHandler(w, opts)
	case "json":
		h = slog.NewJSONHandler(w, opts)
	default:
		return nil, fmt.Errorf("--log-format %q is invalid: use text or json", format)
	}
	return slog.New(requestHandler{h}), nil
}

// replaceDetailLevel prints LevelDetail as "DETAIL", because slog has no name for custom levels.
func replaceDetailLevel(groups []string, a slog.Attr) slog.Attr {
	if a.Key == slog.LevelKey && len(groups) == 0 && a.Value.Any() == LevelDetail {
		a.Value = slog.StringValue(levelDetailName)
	}
	return a
}

// redactAttr removes the secrets of presigned URLs from an attribute. Such URLs can appear in any
// object key or error message.
func redactAttr(a slog.Attr) slog.Attr {
	if k := a.Value.Kind(); k == slog.KindString || k == slog.KindAny {
		text := a.Value.String()
		if clean := redact.Text(text); clean != text {
			a.Value = slog.StringValue(clean)
		}
	}
	return a
}

type requestKey struct{}

// WithRequestID returns a copy of ctx that carries the request ID shown to the client.
func WithRequestID(ctx context.Context, id string) context.Context {
	return context.WithValue(ctx, requestKey{}, id)
}

// RequestID returns the request ID in ctx, or "".
func RequestID(ctx context.Context) string {
	id, _ := ctx.Value(requestKey{}).(string)
	return id
}

// requestHandler adds the context's request ID to each log record.
type requestHandler struct{ slog.Handler }

func (h requestHandler) Handle(ctx context.Context, r slog.Record) error {
	if id := RequestID(ctx); id != "" {
		r.AddAttrs(slog.String("request_id", id))
	}
	return h.Handler.Handle(ctx, r)
}

func (h requestHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return requestHandler{h.Handler.WithAttrs(attrs)}
}

func (h requestHandler) WithGroup(name string) slog.Handler {
	return requestHandler{h.Handler.WithGroup(name)}
}
