import com.google.protobuf.ByteString;
import io.grpc.*;
import io.grpc.stub.MetadataUtils;
import java.io.*;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import varve.v1.*;
import varve.v1.Log.*;

/** Appends each line, KEY[tab]VALUE or VALUE, exactly once to its key's partition: Produce ADDRESS TOPIC */
public class Produce {
  static final Set<Status.Code> TRANSIENT = Set.of(Status.Code.UNAVAILABLE, Status.Code.DEADLINE_EXCEEDED, Status.Code.INTERNAL);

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

  public static void main(String[] args) throws IOException, InterruptedException {
    var headers = new Metadata();
    headers.put(Metadata.Key.of("varve-forward", Metadata.ASCII_STRING_MARSHALLER), "true");
    var channel = Grpc.newChannelBuilder(args[0], InsecureChannelCredentials.create())
        .keepAliveTime(20, TimeUnit.SECONDS).intercept(MetadataUtils.newAttachHeadersInterceptor(headers)).build();
    var log = LogServiceGrpc.newBlockingStub(channel);
    var me = call(() -> log.withDeadlineAfter(20, TimeUnit.SECONDS).initProducer(InitProducerRequest.getDefaultInstance()));
    int partitions = call(() -> TopicServiceGrpc.newBlockingStub(channel).withDeadlineAfter(20, TimeUnit.SECONDS)
        .getTopic(TopicOuterClass.GetTopicRequest.newBuilder().setName(args[1]).build())).getTopic().getPartitionCount();
    var input = new BufferedReader(new InputStreamReader(System.in, "UTF-8"));
    int sequence = 0; // The sequence number makes a retry harmless.
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] fields = line.split("\t", 2);
      var record = PlainRecord.newBuilder().setValue(ByteString.copyFromUtf8(fields[fields.length - 1]));
      if (fields.length == 2) record.setKey(ByteString.copyFromUtf8(fields[0]));
      var records = PlainRecords.newBuilder().addRecords(record).setFirstSequence(sequence++)
          .setProducerId(me.getProducerId()).setProducerEpoch(me.getProducerEpoch());
      var request = ProduceRequest.newBuilder().setTopic(args[1]).addItems(ProduceItem.newBuilder().setRecords(records))
          .setPartitionByKey(true).setPartitionCount(partitions).addRequiredFeatures("partition_by_key").build();
      var reply = call(() -> log.withDeadlineAfter(20, TimeUnit.SECONDS).produce(request));
      var result = reply.getResults(0);
      if (result.hasError()) throw new IOException(result.getError().getMessage());
      partitions = reply.getPartitionCount();
      System.out.println(result.getPartition() + " " + result.getBaseOffset());
    }
  }
}
