// Appends all words KEY=VALUE of each line of the input, or none of them: transaction ADDRESS TOPIC ID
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
	producer, lines := connect.NewProducer(connect.Dial(os.Args[1]), os.Args[3]), bufio.NewScanner(os.Stdin)
	for lines.Buffer(nil, 32<<20); lines.Scan(); {
		var records []*pb.PlainRecord
		for _, word := range bytes.Fields(lines.Bytes()) {
			key, value, found := bytes.Cut(word, []byte("="))
			if !found {
				value = []byte{} // A nil value would be a tombstone.
			}
			records = append(records, &pb.PlainRecord{Key: key, Value: value})
		}
		if len(records) == 0 {
			continue
		}
		_, failure := producer.Send(os.Args[2], records...) // A transaction may send any number of times, to any topics.
		producer.EndTransaction(failure == nil)
		if failure == nil {
			fmt.Println("committed")
		} else {
			fmt.Println("aborted:", failure)
		}
	}
	if lines.Err() != nil {
		log.Fatal(lines.Err())
	}
}
