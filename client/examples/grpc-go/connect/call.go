package connect

import (
	"context"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"log"
	"time"
)

func transient(c codes.Code) bool {
	return c == codes.Unavailable || c == codes.DeadlineExceeded || c == codes.Internal || c == codes.Canceled
}

// Call is Try for a request whose failure ends the program.
func Call[Q, R any](method func(context.Context, Q, ...grpc.CallOption) (R, error), request Q) R {
	reply, err := Try(method, request)
	if err != nil {
		log.Fatal(err)
	}
	return reply
}

// Try repeats a request while the broker behind the address fails.
func Try[Q, R any](method func(context.Context, Q, ...grpc.CallOption) (R, error), request Q) (R, error) {
	for attempt := 0; ; attempt++ {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		reply, err := method(ctx, request)
		if cancel(); attempt == 60 || !transient(status.Code(err)) {
			return reply, err
		}
		time.Sleep(time.Second / 2)
	}
}
