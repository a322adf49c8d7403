package connect

import (
	"errors"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"slices"
	"time"
	pb "varve/v1"
)

// Producer writes records exactly once: it counts their sequences, repeats calls, and checks every result.
// Use it from one goroutine at a time.
type Producer struct {
	conn            *grpc.ClientConn
	transactionalID string
	id              int64
	epoch           uint32
	sequences       map[string]int32
	partitions      map[string]uint32
}

// NewProducer takes an empty transactionalID for a producer without transactions.
func NewProducer(conn *grpc.ClientConn, transactionalID string) *Producer {
	me := Call(pb.NewLogServiceClient(conn).InitProducer, &pb.InitProducerRequest{TransactionalId: transactionalID})
	return &Producer{conn, transactionalID, me.ProducerId, me.ProducerEpoch, map[string]int32{}, map[string]uint32{}}
}

// Send appends each record to its key's partition. After an error, some may be in the log, so abort the transaction.
func (p *Producer) Send(topic string, records ...*pb.PlainRecord) ([]*pb.ProduceResult, error) {
	if p.partitions[topic] == 0 {
		p.partitions[topic] = Call(pb.NewTopicServiceClient(p.conn).GetTopic, &pb.GetTopicRequest{Name: topic}).Topic.PartitionCount
	}
	data := &pb.ProduceItem_Records{Records: &pb.PlainRecords{Records: records,
		ProducerId: &p.id, ProducerEpoch: p.epoch, FirstSequence: p.sequences[topic]}}
	p.sequences[topic] += int32(len(records)) // Each record uses a sequence, also if the call fails.
	request := &pb.ProduceRequest{Topic: topic, TransactionalId: p.transactionalID, Items: []*pb.ProduceItem{{Data: data}},
		PartitionByKey: true, PartitionCount: p.partitions[topic]}
	mustRepeat := func(result *pb.ProduceResult) bool { return transient(codes.Code(result.Error.GetCode())) }
	produce := pb.NewLogServiceClient(p.conn).Produce
	reply, err := Try(produce, request)
	for attempt := 0; attempt < 60 && err == nil && slices.ContainsFunc(reply.Results, mustRepeat); attempt++ {
		time.Sleep(time.Second / 2)
		reply, err = Try(produce, request)
	}
	if err != nil {
		return nil, errors.New(status.Convert(err).Message())
	}
	p.partitions[topic] = reply.PartitionCount
	for _, result := range reply.Results {
		if result.Error != nil {
			return reply.Results, errors.New(result.Error.Message)
		}
	}
	return reply.Results, nil
}

// EndTransaction commits or aborts. The next transaction has a new epoch, whose sequences begin at 0.
func (p *Producer) EndTransaction(commit bool) {
	next := Call(pb.NewTransactionServiceClient(p.conn).EndTransaction, &pb.EndTransactionRequest{
		TransactionalId: p.transactionalID, ProducerId: p.id, ProducerEpoch: p.epoch, Commit: commit})
	p.id, p.epoch = next.ProducerId, next.ProducerEpoch
	clear(p.sequences)
}
