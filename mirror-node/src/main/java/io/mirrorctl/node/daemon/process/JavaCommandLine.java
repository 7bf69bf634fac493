package io.mirrorctl.node.daemon.process;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.env.BuildIdentity;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;

/**
 * Builds the command line for another {@code mirrorctl} process. That process uses the same Java
 * runtime and class path as this one, and reports the same build.
 */
public final class JavaCommandLine {
  /** The garbage collector option for processes with a small heap. */
  public static final String SERIAL_GC = "-XX:+UseSerialGC";

  /**
   * The JVM options for a process that buffers at most 32 MiB of write data. A small young
   * generation works as well as a large one, because every object other than the buffered write
   * data becomes garbage when its request completes.
   */
  public static final ImmutableList<String> SMALL_HEAP_OPTIONS =
      ImmutableList.of(
          "-Xms16m", "-Xmx160m", "-XX:MaxNewSize=8m", "-XX:TrimNativeHeapInterval=15000");

  private static final Pattern COLLECTOR = Pattern.compile("-XX:\\+Use\\w*GC\\b");

  private JavaCommandLine() {}

  /**
   * Returns the command line.
   *
   * @param options the JVM options; {@link #SERIAL_GC} is dropped if the user has chosen another
   *     collector, either here or in an environment variable that Java reads
   * @param arguments the arguments of {@code mirrorctl}
   */
  public static List<String> command(List<String> options, List<String> arguments) {
    return command(options, arguments, System.getenv());
  }

  static List<String> command(
      List<String> options, List<String> arguments, Map<String, String> environment) {
    List<String> command = new ArrayList<>();
    command.add(Path.of(System.getProperty("java.home"), "bin", "java").toString());
    command.add("--enable-native-access=ALL-UNNAMED");
    command.add("-D" + BuildIdentity.PROPERTY + "=" + BuildIdentity.current());
    command.addAll(options);
    String chosen =
        "%s %s %s"
            .formatted(
                String.join(" ", options).replace(SERIAL_GC, ""),
                environment.get("JAVA_TOOL_OPTIONS"),
                environment.get("JDK_JAVA_OPTIONS"));
    if (COLLECTOR.matcher(chosen).find()) {
      command.remove(SERIAL_GC); // Java refuses to start with two collectors.
    }
    command.addAll(List.of("-cp", System.getProperty("java.class.path"), "io.mirrorctl.cli.Main"));
    command.addAll(arguments);
    return command;
  }
}
