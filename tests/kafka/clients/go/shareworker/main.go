// The worker of share_faults_test.py with franz-go.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func report(event string, records []*kgo.Record) {
	for _, record := range records {
		event += fmt.Sprintf(" %d:%d:%s", record.Partition, record.Offset, record.Value)
	}
	fmt.Println(event)
}

func main() {
	// The callback does not name offsets, so one failure leaves the whole poll unconfirmed.
	var failed atomic.Bool
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(20), kgo.ShareMaxRecordsStrict(),
		kgo.FetchMaxWait(500*time.Millisecond), kgo.RequestTimeoutOverhead(1500*time.Millisecond),
		kgo.MetadataMinAge(200*time.Millisecond), kgo.MetadataMaxAge(time.Second), kgo.AlwaysRetryEOF(),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if !results.Ok() {
				log.Print(results)
				failed.Store(true)
			}
		}))
	if err != nil {
		log.Fatal(err)
	}
	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, partition int32, err error) { log.Print(partition, ": ", err) })
		records := fetches.Records()
		if len(records) == 0 {
			continue
		}
		report("got", records)
		time.Sleep(50 * time.Millisecond)
		var processed, released []*kgo.Record
		for _, record := range records {
			if record.Offset%10 == 3 && record.DeliveryCount() == 1 {
				released = append(released, record)
			} else {
				processed = append(processed, record)
			}
		}
		report("processed", processed) // The client may send an acknowledgement at once.
		failed.Store(false)
		for _, record := range released {
			record.Ack(kgo.AckRelease)
		}
		for _, record := range processed {
			if record.Offset%10 == 7 {
				record.Ack(kgo.AckReject)
			} else {
				record.Ack(kgo.AckAccept)
			}
		}
		if client.FlushAcks(context.Background()) == nil && !failed.Load() {
			report("confirmed", processed)
		}
	}
}
