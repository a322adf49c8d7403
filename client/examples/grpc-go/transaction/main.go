// Appends all words KEY=VALUE of each line of the input, or none of them: transaction ADDRESS TOPIC ID
package main

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"log"
	"os"
	"varve/connect"
	pb "varve/v1"
)

func main() {
	conn, topic, id, lines := connect.Dial(os.Args[1]), os.Args[2], os.Args[3], bufio.NewScanner(os.Stdin)
	client, topics, ends := pb.NewLogServiceClient(conn), pb.NewTopicServiceClient(conn), pb.NewTransactionServiceClient(conn)
	partitions := connect.Call(topics.GetTopic, &pb.GetTopicRequest{Name: topic}).Topic.PartitionCount
	me := connect.Call(client.InitProducer, &pb.InitProducerRequest{TransactionalId: id})
	for lines.Buffer(nil, 32<<20); lines.Scan(); { // Each transaction has a new epoch, and its sequence numbers begin at 0.
		records := &pb.PlainRecords{ProducerId: &me.ProducerId, ProducerEpoch: me.ProducerEpoch}
		for _, word := range bytes.Fields(lines.Bytes()) {
			key, value, found := bytes.Cut(word, []byte("="))
			if !found {
				value = []byte{} // A nil value would be a tombstone.
			}
			records.Records = append(records.Records, &pb.PlainRecord{Key: key, Value: value})
		}
		if len(records.Records) == 0 {
			continue
		}
		items := []*pb.ProduceItem{{Data: &pb.ProduceItem_Records{Records: records}}}
		reply := connect.Call(client.Produce, &pb.ProduceRequest{Topic: topic, TransactionalId: id, Items: items,
			PartitionByKey: true, PartitionCount: partitions, RequiredFeatures: []string{"partition_by_key"}})
		failure := ""
		for _, result := range reply.Results {
			failure = cmp.Or(failure, result.Error.GetMessage())
		}
		next := connect.Call(ends.EndTransaction, &pb.EndTransactionRequest{TransactionalId: id,
			ProducerId: me.ProducerId, ProducerEpoch: me.ProducerEpoch, Commit: failure == ""})
		me.ProducerId, me.ProducerEpoch, partitions = next.ProducerId, next.ProducerEpoch, reply.PartitionCount
		if failure == "" {
			fmt.Println("committed")
		} else {
			fmt.Println("aborted:", failure)
		}
	}
	if lines.Err() != nil {
		log.Fatal(lines.Err())
	}
}
