package connect

import (
	"context"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"log"
	"sync"
	"time"
)

type method[Q, R any] = func(context.Context, ...grpc.CallOption) (grpc.BidiStreamingClient[Q, R], error)

// Stream keeps a call of ConsumeGroup or Consume open: it sends heartbeats, and calls again when a broker fails.
// It passes each reply to handle, with a function that sends a request in the same call.
func Stream[Q, R any](call method[Q, R], first, heartbeat *Q, handle func(reply *R, send func(*Q))) error {
	for ; ; time.Sleep(time.Second / 2) {
		err := streamOnce(call, first, heartbeat, handle)
		if c := status.Code(err); !transient(c) && c != codes.Aborted {
			return err
		}
		log.Println("calling again:", err)
	}
}

func streamOnce[Q, R any](call method[Q, R], first, heartbeat *Q, handle func(*R, func(*Q))) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	stream, err := call(metadata.AppendToOutgoingContext(ctx, "varve-heartbeats", "true"))
	if err != nil {
		return err
	}
	unanswered := time.AfterFunc(25*time.Second, cancel) // nginx notices a hung broker only after its first reply.
	var sending sync.Mutex
	send := func(request *Q) {
		sending.Lock()
		defer sending.Unlock()
		stream.Send(request) // If it fails, Recv returns the cause.
	}
	send(first)
	go func() {
		for stream.Context().Err() == nil {
			time.Sleep(5 * time.Second)
			send(heartbeat)
		}
	}()
	for {
		reply, err := stream.Recv()
		unanswered.Stop()
		if ctx.Err() != nil {
			return status.Error(codes.Unavailable, "no reply in 25 s")
		} else if err != nil {
			return err
		}
		handle(reply, send)
	}
}
