// Appends each word to partitions 0 and 1, or to neither: transaction ADDRESS TOPIC ID WORD...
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
	client, ends, id := pb.NewLogServiceClient(conn), pb.NewTransactionServiceClient(conn), os.Args[3]
	me := call(client.InitProducer, &pb.InitProducerRequest{TransactionalId: id})
	for _, word := range os.Args[4:] { // Each transaction has a new epoch, and its sequence numbers begin at 0.
		data := &pb.ProduceItem_Records{Records: &pb.PlainRecords{Records: []*pb.PlainRecord{{Value: []byte(word)}},
			ProducerId: &me.ProducerId, ProducerEpoch: me.ProducerEpoch}}
		items := []*pb.ProduceItem{{Partition: new(uint32(0)), Data: data}, {Partition: new(uint32(1)), Data: data}}
		results := call(client.Produce, &pb.ProduceRequest{Topic: os.Args[2], TransactionalId: id, Items: items}).Results
		failure := results[0].Error.GetMessage() + results[1].Error.GetMessage()
		next := call(ends.EndTransaction, &pb.EndTransactionRequest{TransactionalId: id,
			ProducerId: me.ProducerId, ProducerEpoch: me.ProducerEpoch, Commit: failure == ""})
		me.ProducerId, me.ProducerEpoch = next.ProducerId, next.ProducerEpoch
		log.Println("committed:", failure == "", failure)
	}
}
