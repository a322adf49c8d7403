import java.time.Duration;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The step "follow" of gaps_test.py with Kafka's own consumer. */
public class Follow {
  public static void main(String[] arguments) {
    Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "isolation.level", arguments[2],
        "max.partition.fetch.bytes", arguments[3], "auto.offset.reset", "none");
    var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    var partitions = IntStream.range(0, arguments.length - 4).mapToObj(n -> new TopicPartition("events", n)).toList();
    consumer.assign(partitions);
    partitions.forEach(each -> consumer.seek(each, Long.parseLong(arguments[4 + each.partition()])));
    while (true) {
      for (var record : consumer.poll(Duration.ofMillis(500))) {
        System.out.println(record.partition() + " " + record.offset() + " " + record.value());
      }
      partitions.forEach(each -> System.out.println(each.partition() + " " + consumer.position(each) + " position"));
    }
  }
}
