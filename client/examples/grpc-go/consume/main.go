// Prints each record of a topic at least once, as a member of a group: consume ADDRESS TOPIC GROUP
package main

import (
	"fmt"
	"log"
	"os"
	"varve/connect"
	pb "varve/v1"
)

func process(reply *pb.ConsumeGroupReply, send func(*pb.ConsumeGroupRequest)) {
	if notice := reply.Gap.GetMessage() + reply.Warning.GetMessage(); notice != "" {
		log.Println(notice)
	}
	for _, record := range reply.Records {
		fmt.Println(reply.Partition, record.Offset, string(record.Value))
	}
	send(&pb.ConsumeGroupRequest{Processed: []uint64{reply.Id}}) // The broker commits only after this.
}

func main() {
	groups := pb.NewGroupServiceClient(connect.Dial(os.Args[1]))
	open := &pb.ConsumeGroupOpen{Group: os.Args[3], Subscription: &pb.Subscription{Topics: os.Args[2:3]}}
	log.Fatal(connect.Stream(groups.ConsumeGroup, &pb.ConsumeGroupRequest{Open: open}, &pb.ConsumeGroupRequest{}, process))
}
