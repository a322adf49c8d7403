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
	producer, lines := connect.NewProducer(connect.Dial(os.Args[1]), ""), bufio.NewScanner(os.Stdin)
	for lines.Buffer(nil, 32<<20); lines.Scan(); {
		line := bytes.Clone(lines.Bytes()) // The scanner reuses its buffer.
		record := &pb.PlainRecord{Value: line}
		if key, value, found := bytes.Cut(line, []byte("\t")); found {
			record = &pb.PlainRecord{Key: key, Value: value}
		}
		results, err := producer.Send(os.Args[2], record) // For speed, send many at a time.
		if err != nil {
			log.Fatal(err)
		}
		for _, result := range results {
			fmt.Println(result.Partition, result.BaseOffset)
		}
	}
	if lines.Err() != nil {
		log.Fatal(lines.Err())
	}
}
