import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Optional;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** A Flink job in one process that copies the text values of one topic to another exactly once. */
public class CopyOnce {
  public static void main(String[] arguments) throws Exception {
    if (arguments.length != 4) {
      System.err.println("usage: CopyOnce SERVERS FROM_TOPIC TO_TOPIC CHECKPOINT_DIRECTORY");
      System.exit(2);
    }
    var source = KafkaSource.<String>builder()
        .setBootstrapServers(arguments[0]).setTopics(arguments[1])
        .setGroupId("copy-to-" + arguments[2])
        .setProperty("isolation.level", "read_committed")
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
    var sink = KafkaSink.<String>builder()
        .setBootstrapServers(arguments[0])
        .setRecordSerializer(KafkaRecordSerializationSchema.builder()
            .setTopic(arguments[2]).setValueSerializationSchema(new SimpleStringSchema()).build())
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix("copy-to-" + arguments[2])
        .build();

    var flink = StreamExecutionEnvironment.createLocalEnvironment(2, configuration(Path.of(arguments[3])));
    flink.fromSource(source, WatermarkStrategy.noWatermarks(), arguments[1]).sinkTo(sink);
    flink.execute();
  }

  private static Configuration configuration(Path checkpoints) throws IOException {
    var settings = new Configuration();
    settings.setString("rest.bind-address", "127.0.0.1");
    settings.setString("jobmanager.bind-host", "127.0.0.1");
    settings.setString("taskmanager.bind-host", "127.0.0.1");
    settings.setString("execution.checkpointing.interval", "2 s");
    settings.setString("execution.checkpointing.dir", Files.createDirectories(checkpoints).toUri().toString());
    settings.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
    newest(checkpoints).ifPresent(path -> settings.setString("execution.state-recovery.path", path.toUri().toString()));
    return settings;
  }

  /** A complete checkpoint has the file JOB/chk-NUMBER/_metadata, and a resumed job continues the numbers. */
  private static Optional<Path> newest(Path checkpoints) throws IOException {
    try (var files = Files.walk(checkpoints)) {
      return files.filter(path -> path.endsWith("_metadata")).map(Path::getParent)
          .max(Comparator.comparingLong(path -> Long.parseLong(path.getFileName().toString().replace("chk-", ""))));
    }
  }
}
