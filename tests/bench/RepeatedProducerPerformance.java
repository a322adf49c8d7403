import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.tools.ProducerPerformance;

/**
 * Runs Kafka's ProducerPerformance with each input line as its arguments, and prints "done" after each run.
 * All runs share one JVM, so only the first ones pay for compiling the client.
 */
public final class RepeatedProducerPerformance {
    private RepeatedProducerPerformance() {
    }

    public static void main(String[] arguments) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            ProducerPerformance.main(line.split(" "));
            System.out.println("done");
        }
    }
}
