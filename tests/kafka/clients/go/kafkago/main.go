// The steps of libraries_test.py with kafka-go, whose Writer has no transactions.
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
)

var ctx = context.Background()

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func brokers() []string { return strings.Split(os.Args[1], ",") }

// With any broker, the Reader returns transaction markers as messages. Their key begins with the version 0.
func isMarker(message kafka.Message) bool { return bytes.HasPrefix(message.Key, []byte{0, 0}) }

func produce(values []string) {
	writer := &kafka.Writer{Addr: kafka.TCP(brokers()...), Topic: "events", Balancer: kafka.Murmur2Balancer{},
		RequiredAcks: kafka.RequireAll, Compression: kafka.Snappy, BatchTimeout: 10 * time.Millisecond}
	var messages []kafka.Message
	for _, value := range values {
		messages = append(messages, kafka.Message{Key: []byte(value), Value: []byte(value),
			Headers: []kafka.Header{{Key: "origin", Value: []byte("kafka")}}})
	}
	check(writer.WriteMessages(ctx, messages...))
	check(writer.Close())
}

func consume(arguments []string) {
	missing, err := strconv.Atoi(arguments[0])
	check(err)
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers(), Topic: "events", GroupID: "readers",
		IsolationLevel: kafka.ReadCommitted, MaxWait: time.Second})
	for missing > 0 {
		message, err := reader.ReadMessage(ctx)
		check(err)
		if !isMarker(message) {
			fmt.Println(string(message.Value))
			missing--
		}
	}
	check(reader.Close())
}

func follow(arguments []string) {
	config := kafka.ReaderConfig{Brokers: brokers(), Topic: "events", MinBytes: 1}
	if arguments[0] == "read_committed" {
		config.IsolationLevel = kafka.ReadCommitted
	}
	var err error
	config.MaxBytes, err = strconv.Atoi(arguments[1])
	check(err)
	for partition, text := range arguments[2:] {
		offset, err := strconv.ParseInt(text, 10, 64)
		check(err)
		config.Partition = partition
		reader := kafka.NewReader(config)
		check(reader.SetOffset(offset))
		go func() {
			for {
				message, err := reader.ReadMessage(ctx)
				check(err)
				if isMarker(message) {
					message.Value = []byte("marker")
				}
				fmt.Println(message.Partition, message.Offset, string(message.Value))
			}
		}()
	}
	select {}
}

func main() {
	steps := map[string]func([]string){"produce": produce, "consume": consume, "follow": follow}
	steps[os.Args[2]](os.Args[3:])
}
