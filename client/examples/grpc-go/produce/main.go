// Appends each line of the input, KEY<tab>VALUE or VALUE, exactly once: produce ADDRESS TOPIC
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"log"
	"os"
	"varve/connect"
	pb "varve/v1"
)

func main() {
	conn, topic, lines := connect.Dial(os.Args[1]), os.Args[2], bufio.NewScanner(os.Stdin)
	client, topics := pb.NewLogServiceClient(conn), pb.NewTopicServiceClient(conn)
	me := connect.Call(client.InitProducer, &pb.InitProducerRequest{})
	partitions := connect.Call(topics.GetTopic, &pb.GetTopicRequest{Name: topic}).Topic.PartitionCount
	lines.Buffer(nil, 32<<20)
	for sequence := int32(0); lines.Scan(); sequence++ { // The sequence and the partition count make a retry harmless.
		record := &pb.PlainRecord{Value: lines.Bytes()}
		if key, value, found := bytes.Cut(lines.Bytes(), []byte("\t")); found {
			record = &pb.PlainRecord{Key: key, Value: value}
		}
		data := &pb.ProduceItem_Records{Records: &pb.PlainRecords{Records: []*pb.PlainRecord{record},
			ProducerId: &me.ProducerId, ProducerEpoch: me.ProducerEpoch, FirstSequence: sequence}}
		reply := connect.Call(client.Produce, &pb.ProduceRequest{Topic: topic, Items: []*pb.ProduceItem{{Data: data}},
			PartitionByKey: true, PartitionCount: partitions, RequiredFeatures: []string{"partition_by_key"}})
		if failure := reply.Results[0].Error; failure != nil {
			log.Fatal(failure.Message)
		}
		partitions = reply.PartitionCount
		fmt.Println(reply.Results[0].Partition, reply.Results[0].BaseOffset)
	}
	if lines.Err() != nil {
		log.Fatal(lines.Err())
	}
}
