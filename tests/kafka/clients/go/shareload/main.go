// The client of the row share-groups of scripts/benchmark. It uses the topic "jobs".
//
//	shareload BOOTSTRAP fill RECORDS
//	shareload BOOTSTRAP work RECORDS GROUP SECONDS RECORDS_PER_FETCH
//
// "work" ends after SECONDS, or when all RECORDS are acknowledged, and prints a JSON object.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	workers     = 8
	recordBytes = 100
	batchBytes  = 16384 // The default of Kafka's Java producer.
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func number(argument int) int64 {
	value, err := strconv.ParseInt(os.Args[argument], 10, 32)
	check(err)
	return value
}

func connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(os.Args[1], ",")...))...)
	check(err)
	return client
}

func fill(records int64) {
	client := connect(kgo.DefaultProduceTopic("jobs"), kgo.ProducerBatchMaxBytes(batchBytes),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1))
	value := make([]byte, recordBytes)
	for range records {
		client.Produce(context.Background(), kgo.SliceRecord(value), func(_ *kgo.Record, err error) { check(err) })
	}
	check(client.Flush(context.Background()))
}

// accept acknowledges one poll, and returns the number of records that the broker has confirmed.
func accept(ctx context.Context, client *kgo.Client) int64 {
	records := client.PollFetches(ctx).NumRecords()
	client.MarkAcks(kgo.AckAccept)
	check(client.FlushAcks(context.Background()))
	return int64(records)
}

// work starts the clock when every worker has had records, so that joining the group does not count.
func work(records int64, group string, duration time.Duration, perFetch int32) {
	var confirmed atomic.Int64
	var joined, finished sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	start := make(chan struct{})
	joined.Add(workers)
	for range workers {
		finished.Go(func() {
			client := connect(kgo.ShareGroup(group), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(perFetch),
				kgo.ShareMaxRecordsStrict(), kgo.FetchMaxWait(500*time.Millisecond),
				kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
					if !results.Ok() && ctx.Err() == nil {
						log.Fatal("an acknowledgement failed: ", results)
					}
				}))
			defer client.Close()
			first := int64(0)
			for first == 0 {
				first = accept(ctx, client)
			}
			confirmed.Add(first)
			joined.Done()
			<-start
			for ctx.Err() == nil {
				if confirmed.Add(accept(ctx, client)) >= records {
					stop()
				}
			}
		})
	}
	joined.Wait()
	before, began := confirmed.Load(), time.Now()
	time.AfterFunc(duration, stop)
	close(start)
	<-ctx.Done()
	fmt.Printf("{\"count\": %d, \"seconds\": %f}\n", confirmed.Load()-before, time.Since(began).Seconds())
	finished.Wait()
}

func main() {
	if os.Args[2] == "fill" {
		fill(number(3))
	} else {
		work(number(3), os.Args[4], time.Duration(number(5))*time.Second, int32(number(6)))
	}
}
