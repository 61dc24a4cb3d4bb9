package telemetry

import (
	"context"
	"os"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// startTracing returns a function that sends a finished operation as a trace, with a span for each step. The OpenTelemetry
// environment variables set the endpoint and headers. Without them, send is nil.
func startTracing(ctx context.Context, version string) (send func(fleet.Operation), shutdown func(context.Context) error, err error) {
	if os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") == "" && os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") == "" || os.Getenv("OTEL_SDK_DISABLED") == "true" {
		return nil, func(context.Context) error { return nil }, nil
	}
	// With our own HTTP client, the exporter would ignore the variables for certificates and the timeout.
	exporter, err := otlptracehttp.New(ctx)
	if err != nil {
		return nil, nil, err
	}
	res, err := resource.New(ctx, resource.WithAttributes(attribute.String("service.name", "talos-manager"), attribute.String("service.version", version)), resource.WithFromEnv())
	if err != nil {
		return nil, nil, err
	}
	provider := sdk.NewTracerProvider(sdk.WithBatcher(exporter), sdk.WithResource(res))
	tracer := provider.Tracer("github.com/talos-manager/talos-manager")
	return func(op fleet.Operation) { emitSpans(tracer, op) }, provider.Shutdown, nil
}

func emitSpans(tracer trace.Tracer, op fleet.Operation) {
	ctx, root := tracer.Start(context.Background(), op.Kind, trace.WithTimestamp(op.CreatedAt), trace.WithAttributes(
		attribute.String("talos_manager.operation", op.ID), attribute.String("talos_manager.server", op.ServerID), attribute.String("talos_manager.cluster", op.ClusterID),
		attribute.String("talos_manager.actor", op.Actor), attribute.String("talos_manager.state", string(op.State)),
	))
	if op.State == fleet.Failed {
		root.SetStatus(codes.Error, op.Error)
	}
	for _, s := range op.Steps {
		if s.StartedAt.IsZero() {
			continue
		}
		_, step := tracer.Start(ctx, s.Name, trace.WithTimestamp(s.StartedAt), trace.WithAttributes(attribute.Int("talos_manager.attempts", s.Attempts)))
		if s.Error != "" {
			step.SetStatus(codes.Error, s.Error)
		}
		end := s.FinishedAt
		if end.IsZero() {
			end = op.FinishedAt
		}
		step.End(trace.WithTimestamp(end))
	}
	root.End(trace.WithTimestamp(op.FinishedAt))
}
