// Appends each word of the command line to partition 0 exactly once: produce ADDRESS TOPIC WORD...
package main

import (
	"context"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"log"
	"os"
	"time"
	pb "varve/v1"
)

// call repeats a request while the broker behind the address fails.
func call[Q, R any](method func(context.Context, Q, ...grpc.CallOption) (R, error), request Q) R {
	for attempt := 0; ; attempt++ {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		reply, err := method(metadata.AppendToOutgoingContext(ctx, "varve-forward", "true"), request)
		if cancel(); err == nil {
			return reply
		} else if c := status.Code(err); attempt == 60 || c != codes.Unavailable && c != codes.DeadlineExceeded && c != codes.Internal {
			log.Fatal(err)
		}
		time.Sleep(time.Second / 2)
	}
}

func main() {
	conn, err := grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	client := pb.NewLogServiceClient(conn)
	me := call(client.InitProducer, &pb.InitProducerRequest{})
	for sequence, word := range os.Args[3:] { // The sequence number makes a retry harmless.
		records := &pb.PlainRecords{Records: []*pb.PlainRecord{{Value: []byte(word)}},
			ProducerId: &me.ProducerId, ProducerEpoch: me.ProducerEpoch, FirstSequence: int32(sequence)}
		items := []*pb.ProduceItem{{Partition: new(uint32(0)), Data: &pb.ProduceItem_Records{Records: records}}}
		result := call(client.Produce, &pb.ProduceRequest{Topic: os.Args[2], Items: items}).Results[0]
		if result.Error != nil {
			log.Fatal(result.Error.Message)
		}
		log.Println("offset", result.BaseOffset)
	}
}
