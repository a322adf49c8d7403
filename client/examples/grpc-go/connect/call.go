package connect

import (
	"context"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"log"
	"time"
)

// Brokers up to 0.4.0 may answer Canceled while they stop.
func transient(c codes.Code) bool {
	return c == codes.Unavailable || c == codes.DeadlineExceeded || c == codes.Internal || c == codes.Canceled
}

// Call has any broker take a request, and repeats it while the broker behind the address fails.
func Call[Q, R any](method func(context.Context, Q, ...grpc.CallOption) (R, error), request Q) R {
	for attempt := 0; ; attempt++ {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		reply, err := method(metadata.AppendToOutgoingContext(ctx, "varve-forward", "true"), request)
		if cancel(); err == nil {
			return reply
		} else if attempt == 60 || !transient(status.Code(err)) {
			log.Fatal(err)
		}
		time.Sleep(time.Second / 2)
	}
}
