import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** For client_logs_test.py: writes to every partition of a topic, and prints what its group reads. */
public class Traffic {
  public static void main(String[] arguments) {
    String servers = arguments[0], topic = arguments[1];
    int partitions = Integer.parseInt(arguments[2]);
    var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", servers),
        new StringSerializer(), new StringSerializer());
    var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", servers, "group.id", topic,
        "auto.offset.reset", "earliest"), new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(topic));
    new Thread(() -> {
      for (int n = 0; ; n++) {
        producer.send(new ProducerRecord<>(topic, n % partitions, null, "" + n / partitions));
        java.util.concurrent.locks.LockSupport.parkNanos(20_000_000);
      }
    }).start();
    while (true) {
      for (var record : consumer.poll(Duration.ofMillis(500))) {
        System.out.println("read " + record.partition() + " " + record.value());
      }
    }
  }
}
