import java.nio.file.Files;
import java.time.Duration;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.processor.api.ContextualProcessor;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/**
 * The running total of key_load.cc in Kafka Streams, with exactly-once and a cached RocksDB store.
 *
 * <p>Arguments: BOOTSTRAP RECORDS KEYS MANY_KEYS. The topics are totals-in, many-keys and totals.
 * It prints the records per second, and the seconds from a new member's start to its first total.
 * Both come from a warm JVM, and leave out the last commit.
 */
public class StreamsTotal {
  record Times(long start, long first, long last) {}

  static String bootstrap;

  static void fill(String topic, long records, long keys) {
    var settings = Map.<String, Object>of("bootstrap.servers", bootstrap, "batch.size", 131072);
    var text = new StringSerializer();
    try (var producer = new KafkaProducer<>(settings, text, text)) {
      String value = "x".repeat(100);
      for (long i = 0; i < records; i++) {
        producer.send(new ProducerRecord<>(topic, Long.toString(i % keys), value));
      }
    }
  }

  /** Runs a member with an empty disk until it has handled so many records. */
  static Times run(String application, String topic, long records) throws Exception {
    var count = new AtomicLong();
    var first = new AtomicLong();
    var last = new CompletableFuture<Long>();
    var text = Serdes.String();
    var builder = new StreamsBuilder();
    var store = Stores.keyValueStoreBuilder(Stores.persistentKeyValueStore("s"), text, Serdes.Long());
    builder.addStateStore(store.withCachingEnabled());
    builder.stream(topic, Consumed.with(text, text))
        .process(() -> new ContextualProcessor<String, String, String, String>() {
          KeyValueStore<String, Long> totals;

          @Override
          public void process(Record<String, String> record) {
            if (totals == null) totals = context().getStateStore("s");
            Long before = totals.get(record.key());
            long total = (before == null ? 0 : before) + record.value().length();
            totals.put(record.key(), total);
            context().forward(record.withValue(Long.toString(total)));
            long number = count.incrementAndGet();
            if (number == 1) first.set(System.nanoTime());
            if (number == records) last.complete(System.nanoTime());
          }
        }, "s")
        .to("totals", Produced.with(text, text));
    var settings = new Properties();
    settings.putAll(Map.of("bootstrap.servers", bootstrap, "application.id", application,
        "processing.guarantee", "exactly_once_v2", "replication.factor", 3,
        "state.dir", Files.createTempDirectory("streams").toString()));
    long start = System.nanoTime();
    var streams = new KafkaStreams(builder.build(), settings);
    streams.start();
    long end = last.get();
    streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP)
        .withTimeout(Duration.ofMinutes(2)));
    return new Times(start, first.get(), end);
  }

  public static void main(String[] arguments) throws Exception {
    bootstrap = arguments[0];
    long records = Long.parseLong(arguments[1]);
    long manyKeys = Long.parseLong(arguments[3]);
    fill("totals-in", records, Long.parseLong(arguments[2]));
    fill("many-keys", manyKeys, manyKeys);
    run("many", "many-keys", manyKeys);
    fill("many-keys", 1000, 1000);
    Times member = run("many", "many-keys", 1);
    Times rate = run("rate", "totals-in", records);
    System.out.println(1e9 * records / (rate.last - rate.first) + " " + (member.first - member.start) / 1e9);
  }
}
