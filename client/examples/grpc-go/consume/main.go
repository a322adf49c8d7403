// Prints each record of a topic at least once, as a member of a group: consume ADDRESS TOPIC GROUP
package main

import (
	"context"
	"fmt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
	"log"
	"os"
	"time"
	pb "varve/v1"
)

func consume(client pb.GroupServiceClient) error {
	stream, err := client.ConsumeGroup(context.Background())
	if err != nil {
		return err
	}
	open := &pb.ConsumeGroupOpen{Group: os.Args[3], Subscription: &pb.Subscription{Topics: os.Args[2:3]}}
	for request := (&pb.ConsumeGroupRequest{Open: open}); ; {
		stream.Send(request) // If it fails, Recv returns the cause.
		reply, err := stream.Recv()
		if err != nil {
			return err
		} else if reply.Gap != nil {
			log.Println(reply.Gap.Message)
		}
		for _, record := range reply.Records {
			fmt.Println(reply.Partition, record.Offset, string(record.Value))
		}
		request = &pb.ConsumeGroupRequest{Processed: []uint64{reply.Id}} // The broker commits only after this.
	}
}

func main() {
	pings := grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 20 * time.Second}) // The broker's host can vanish.
	conn, err := grpc.NewClient(os.Args[1], pings, grpc.WithTransportCredentials(insecure.NewCredentials()))
	for ; conn != nil; time.Sleep(time.Second / 2) { // The broker behind the address may fail.
		err = consume(pb.NewGroupServiceClient(conn))
		if c := status.Code(err); c != codes.Unavailable && c != codes.Internal && c != codes.Aborted {
			break
		}
		log.Println("calling again:", err)
	}
	log.Fatal(err)
}
