package kv

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// Badger makes only one call to outside code between choosing the inputs of a compaction and
// reading them: it describes the compaction to the process's OpenTelemetry tracer. This file
// installs a tracer that forwards that call to DB.beginCompaction. It records and sends nothing.

// tracedLevels maps the address of each level of every open database to a tracedLevel.
var tracedLevels sync.Map

type tracedLevel struct {
	db    *DB
	level int
}

// compactionPattern extracts the worker number and the addresses of the output level and the input
// tables from Badger's description of a compaction.
var compactionPattern = regexp.MustCompile(`^\{compactorId:(\d+) .* nextLevel:(\w+) top:\[(.*?)\] bot:\[(.*?)\]`)

func (d *DB) startTracing() {
	otel.SetTracerProvider(tracerProvider{})
	for n, l := range d.levels {
		tracedLevels.Store(fmt.Sprintf("%#x", l.address), tracedLevel{d, n})
	}
}

func (d *DB) stopTracing() {
	for _, l := range d.levels {
		tracedLevels.Delete(fmt.Sprintf("%#x", l.address))
	}
}

type (
	tracerProvider struct{ noop.TracerProvider }
	tracer         struct{ noop.Tracer }
	compactionSpan struct{ noop.Span }
)

func (tracerProvider) Tracer(string, ...trace.TracerOption) trace.Tracer { return tracer{} }

func (t tracer) Start(ctx context.Context, name string, opts ...trace.SpanStartOption) (context.Context, trace.Span) {
	if name == "Badger.Compaction" {
		return ctx, compactionSpan{}
	}
	return t.Tracer.Start(ctx, name, opts...)
}

func (compactionSpan) SetAttributes(attributes ...attribute.KeyValue) {
	m := compactionPattern.FindStringSubmatch(attributes[0].Value.AsString())
	if m == nil {
		return
	}
	found, _ := tracedLevels.Load(m[2])
	target, ok := found.(tracedLevel)
	if !ok {
		return // the database was not opened by this package
	}
	worker, _ := strconv.Atoi(m[1]) // the pattern allows only digits
	addresses := strings.Fields(m[3] + " " + m[4])
	inputs := slices.DeleteFunc(target.db.tableLayout(), func(p tableLevel) bool {
		return !slices.Contains(addresses, fmt.Sprintf("%p", p.t))
	})
	target.db.beginCompaction(worker, inputs, target.level)
}
