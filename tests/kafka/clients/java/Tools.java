import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationTargetException;
import java.util.Arrays;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs many of Kafka's tools in one JVM. Each input line has a class and its arguments, separated by tabs.
 * After the tool's output comes a line with a form feed and its exit code.
 */
public class Tools {
  private static Integer exitCode;

  private static class Exited extends Error {}

  public static void main(String[] unused) throws Exception {
    System.setErr(System.out);
    Exit.setExitProcedure((code, message) -> {
      if (exitCode == null) exitCode = code;
      throw new Exited();
    });
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      String[] words = line.split("\t");
      exitCode = null;
      try {
        Class.forName(words[0]).getMethod("main", String[].class)
            .invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
      } catch (InvocationTargetException error) {
        if (!(error.getCause() instanceof Exited)) {
          error.getCause().printStackTrace();
          exitCode = 1;
        }
      }
      System.out.println("\n\f" + (exitCode == null ? 0 : exitCode));
    }
  }
}
