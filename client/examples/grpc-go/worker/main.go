// Runs a command for each message of a queue, with the body as its input: worker ADDRESS QUEUE COMMAND...
package main

import (
	"bytes"
	"log"
	"os"
	"os/exec"
	"time"
	"varve/connect"
	pb "varve/v1"
)

const prefetch, leaseMs = 1, 10_000

// settle is a heartbeat if it has no settlements. A settlement without an action acknowledges.
func settle(settlements ...*pb.QueueSettlement) *pb.ConsumeQueueRequest {
	request := &pb.ConsumeQueueRequest_Settle{Settlements: settlements}
	return &pb.ConsumeQueueRequest{Kind: &pb.ConsumeQueueRequest_Settle_{Settle: request}}
}

func work(delivery *pb.QueueDelivery, send func(*pb.ConsumeQueueRequest)) {
	job, done := exec.Command(os.Args[3], os.Args[4:]...), make(chan error)
	job.Stdin, job.Stdout, job.Stderr = bytes.NewReader(delivery.Message.GetBody()), os.Stdout, os.Stderr
	go func() { done <- job.Run() }()
	for action := pb.QueueSettlement_RENEW; action == pb.QueueSettlement_RENEW; {
		select {
		case <-time.After(leaseMs * time.Millisecond / 3): // The job still runs.
		case err := <-done:
			action = pb.QueueSettlement_ACKNOWLEDGE
			if err != nil {
				log.Println("the job failed:", err)
				action = pb.QueueSettlement_RELEASE
			}
		}
		send(settle(&pb.QueueSettlement{Receipt: delivery.Receipt, Action: action}))
	}
}

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: worker ADDRESS QUEUE COMMAND...")
	}
	queues := pb.NewQueueServiceClient(connect.Dial(os.Args[1]))
	open := &pb.ConsumeQueueRequest_Open{Queue: os.Args[2], Prefetch: prefetch, LeaseMs: leaseMs}
	first := &pb.ConsumeQueueRequest{Kind: &pb.ConsumeQueueRequest_Open_{Open: open}}
	log.Fatal(connect.Stream(queues.Consume, first, settle(), func(reply *pb.ConsumeQueueReply, send func(*pb.ConsumeQueueRequest)) {
		for _, delivery := range reply.GetDeliveries().GetDeliveries() {
			go work(delivery, send)
		}
		for _, result := range reply.GetSettled().GetResults() {
			if result.Error != nil {
				log.Println("the job may run again:", result.Error.Message)
			}
		}
	}))
}
