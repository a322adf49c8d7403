import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The worker of share_faults_test.py with Kafka's own share consumer. */
public class ShareWorker {
  static void report(String event, List<ConsumerRecord<String, String>> records) {
    System.out.print(records.stream().map(each -> " " + each.partition() + ":" + each.offset() + ":" + each.value())
        .collect(Collectors.joining("", event, "\n")));
    System.out.flush();
  }

  public static void main(String[] arguments) throws InterruptedException {
    Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "group.id", "workers",
        "share.acknowledgement.mode", "explicit", "share.acquire.mode", "record_limit", "max.poll.records", 20,
        "request.timeout.ms", 2000, "socket.connection.setup.timeout.ms", 1000, "metadata.max.age.ms", 1000);
    var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of("jobs"));
    while (true) {
      var records = new ArrayList<ConsumerRecord<String, String>>();
      consumer.poll(Duration.ofMillis(500)).forEach(records::add);
      if (records.isEmpty()) {
        continue;
      }
      report("got", records);
      Thread.sleep(50);
      var processed = new ArrayList<ConsumerRecord<String, String>>();
      for (var record : records) {
        if (record.offset() % 10 == 3 && record.deliveryCount().orElseThrow() == 1) {
          consumer.acknowledge(record, AcknowledgeType.RELEASE);
        } else {
          consumer.acknowledge(record, record.offset() % 10 == 7 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
          processed.add(record);
        }
      }
      report("processed", processed);
      try {
        consumer.commitSync(Duration.ofSeconds(10)).forEach((partition, error) -> {
          if (error.isEmpty()) {
            report("confirmed", processed.stream().filter(each -> each.partition() == partition.partition()).toList());
          }
        });
      } catch (TimeoutException error) {
        // The worker was frozen beyond the deadline, so nothing counts as confirmed.
        System.err.println(error);
      }
    }
  }
}
