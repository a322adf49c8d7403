// The steps of libraries_test.py with franz-go.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

var ctx = context.Background()

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options,
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...), kgo.DefaultProduceTopic("events"))...)
	check(err)
	return client
}

func produce(values []string) {
	client := connect()
	defer client.Close()
	var records []*kgo.Record
	for _, value := range values {
		record := kgo.KeyStringRecord(value, value)
		record.Headers = []kgo.RecordHeader{{Key: "origin", Value: []byte("kafka")}}
		records = append(records, record)
	}
	check(client.ProduceSync(ctx, records...).FirstErr())
}

func transact(values []string) {
	client := connect(kgo.TransactionalID("writer"))
	defer client.Close()
	for _, value := range values {
		check(client.BeginTransaction())
		check(client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
		check(client.EndTransaction(ctx, kgo.TransactionEndTry(!strings.HasPrefix(value, "aborted"))))
	}
}

func consume(arguments []string) {
	missing, err := strconv.Atoi(arguments[0])
	check(err)
	client := connect(kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("events"), kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	for missing > 0 {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		for _, record := range fetches.Records() {
			fmt.Println(string(record.Value))
			missing--
		}
	}
	check(client.CommitUncommittedOffsets(ctx))
}

func follow(arguments []string) {
	isolation := kgo.ReadUncommitted()
	if arguments[0] == "read_committed" {
		isolation = kgo.ReadCommitted()
	}
	bytes, err := strconv.Atoi(arguments[1])
	check(err)
	starts := map[int32]kgo.Offset{}
	for partition, text := range arguments[2:] {
		offset, err := strconv.ParseInt(text, 10, 64)
		check(err)
		starts[int32(partition)] = kgo.NewOffset().At(offset)
	}
	client := connect(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"events": starts}),
		kgo.FetchIsolationLevel(isolation), kgo.FetchMaxPartitionBytes(int32(bytes)))
	for {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		for _, record := range fetches.Records() {
			fmt.Println(record.Partition, record.Offset, string(record.Value))
		}
	}
}

func main() {
	steps := map[string]func([]string){"produce": produce, "transact": transact, "consume": consume, "follow": follow}
	steps[os.Args[2]](os.Args[3:])
}
