// The steps of libraries_test.py with sarama.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/IBM/sarama"
)

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func newProducer(transactionalID string) sarama.SyncProducer {
	config := sarama.NewConfig()
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Compression = sarama.CompressionLZ4
	config.Producer.Transaction.ID = transactionalID
	producer, err := sarama.NewSyncProducer(strings.Split(os.Args[1], ","), config)
	check(err)
	return producer
}

func message(value string) *sarama.ProducerMessage {
	return &sarama.ProducerMessage{Topic: "events", Key: sarama.StringEncoder(value), Value: sarama.StringEncoder(value),
		Headers: []sarama.RecordHeader{{Key: []byte("origin"), Value: []byte("kafka")}}}
}

func produce(values []string) {
	producer := newProducer("")
	var messages []*sarama.ProducerMessage
	for _, value := range values {
		messages = append(messages, message(value))
	}
	check(producer.SendMessages(messages))
	check(producer.Close())
}

func transact(values []string) {
	producer := newProducer("writer")
	for _, value := range values {
		check(producer.BeginTxn())
		_, _, err := producer.SendMessage(message(value))
		check(err)
		if strings.HasPrefix(value, "aborted") {
			check(producer.AbortTxn())
		} else {
			check(producer.CommitTxn())
		}
	}
	check(producer.Close())
}

// printer prints values until none is missing. sarama runs ConsumeClaim in one goroutine for each partition.
type printer struct {
	missing atomic.Int64
	stop    context.CancelFunc
}

func (*printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (p *printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for record := range claim.Messages() {
		fmt.Println(string(record.Value))
		session.MarkMessage(record, "")
		if p.missing.Add(-1) == 0 {
			p.stop()
		}
	}
	return nil
}

func consume(arguments []string) {
	count, err := strconv.ParseInt(arguments[0], 10, 64)
	check(err)
	config := sarama.NewConfig()
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group, err := sarama.NewConsumerGroup(strings.Split(os.Args[1], ","), "readers", config)
	check(err)
	ctx, stop := context.WithCancel(context.Background())
	handler := &printer{stop: stop}
	handler.missing.Store(count)
	for ctx.Err() == nil {
		check(group.Consume(ctx, []string{"events"}, handler))
	}
	check(group.Close())
}

func follow(arguments []string) {
	config := sarama.NewConfig()
	if arguments[0] == "read_committed" {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	bytes, err := strconv.Atoi(arguments[1])
	check(err)
	config.Consumer.Fetch.Default = int32(bytes)
	config.Consumer.Return.Errors = true
	consumer, err := sarama.NewConsumer(strings.Split(os.Args[1], ","), config)
	check(err)
	for partition, text := range arguments[2:] {
		offset, err := strconv.ParseInt(text, 10, 64)
		check(err)
		go func() {
			reader, err := consumer.ConsumePartition("events", int32(partition), offset)
			check(err)
			for {
				select {
				case record := <-reader.Messages():
					fmt.Println(record.Partition, record.Offset, string(record.Value))
				case err := <-reader.Errors():
					log.Panic(err)
				}
			}
		}()
	}
	select {}
}

func main() {
	steps := map[string]func([]string){"produce": produce, "transact": transact, "consume": consume, "follow": follow}
	steps[os.Args[2]](os.Args[3:])
}
