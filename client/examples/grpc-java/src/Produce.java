import com.google.protobuf.ByteString;
import io.grpc.*;
import java.io.*;
import java.util.List;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import varve.v1.*;
import varve.v1.Log.*;

/** Appends each line, KEY[tab]VALUE or VALUE, exactly once to its key's partition: Produce ADDRESS TOPIC */
public class Produce {
  static final Set<Status.Code> TRANSIENT =
      Set.of(Status.Code.UNAVAILABLE, Status.Code.DEADLINE_EXCEEDED, Status.Code.INTERNAL, Status.Code.CANCELLED);
  final LogServiceGrpc.LogServiceBlockingStub log;
  final InitProducerReply me;
  final String topic;
  int partitions, sequence;

  /** Repeats a request while the broker behind the address fails. */
  static <R> R call(Supplier<R> request) throws InterruptedException {
    for (int attempt = 0; ; attempt++) {
      try {
        return request.get();
      } catch (StatusRuntimeException error) {
        if (attempt == 60 || !TRANSIENT.contains(error.getStatus().getCode())) throw error;
      }
      Thread.sleep(500);
    }
  }

  Produce(Channel channel, String topic) throws InterruptedException {
    this.topic = topic;
    log = LogServiceGrpc.newBlockingStub(channel);
    me = call(() -> log.withDeadlineAfter(20, TimeUnit.SECONDS).initProducer(InitProducerRequest.getDefaultInstance()));
    partitions = call(() -> TopicServiceGrpc.newBlockingStub(channel).withDeadlineAfter(20, TimeUnit.SECONDS)
        .getTopic(TopicOuterClass.GetTopicRequest.newBuilder().setName(topic).build())).getTopic().getPartitionCount();
  }

  /** A call that has stored some records succeeds, although another partition may have refused its own. */
  static ProduceReply checked(ProduceReply reply) {
    for (var result : reply.getResultsList()) {
      var error = result.getError();
      if (result.hasError()) throw Status.fromCodeValue(error.getCode()).withDescription(error.getMessage()).asRuntimeException();
    }
    return reply;
  }

  /** Returns a result for each record. If it throws, some of the records may be in the log. */
  synchronized List<ProduceResult> send(List<PlainRecord> records) throws InterruptedException {
    var item = PlainRecords.newBuilder().addAllRecords(records).setFirstSequence(sequence)
        .setProducerId(me.getProducerId()).setProducerEpoch(me.getProducerEpoch());
    sequence += records.size(); // Each record uses a sequence, also if the call fails.
    var request = ProduceRequest.newBuilder().setTopic(topic).addItems(ProduceItem.newBuilder().setRecords(item))
        .setPartitionByKey(true).setPartitionCount(partitions).build();
    var reply = call(() -> checked(log.withDeadlineAfter(20, TimeUnit.SECONDS).produce(request)));
    partitions = reply.getPartitionCount();
    return reply.getResultsList();
  }

  public static void main(String[] args) throws IOException, InterruptedException {
    var channel = Grpc.newChannelBuilder(args[0], InsecureChannelCredentials.create())
        .keepAliveTime(20, TimeUnit.SECONDS).build();
    var producer = new Produce(channel, args[1]);
    var input = new BufferedReader(new InputStreamReader(System.in, "UTF-8"));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] fields = line.split("\t", 2);
      var record = PlainRecord.newBuilder().setValue(ByteString.copyFromUtf8(fields[fields.length - 1]));
      if (fields.length == 2) record.setKey(ByteString.copyFromUtf8(fields[0]));
      for (var result : producer.send(List.of(record.build()))) { // For speed, send many at a time.
        System.out.println(result.getPartition() + " " + result.getBaseOffset());
      }
    }
  }
}
