package io.mirrorctl.node.daemon.process;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.env.BuildIdentity;
import java.lang.management.ManagementFactory;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;

/**
 * Builds the command line for another {@code mirrorctl} process. That process uses the same Java
 * runtime, class path and class data archive as this one, and reports the same build.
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

  /** Matches the options with which the launcher selects the class data archive. */
  private static final Pattern ARCHIVE =
      Pattern.compile(
          "-XX:(SharedArchiveFile=.+|\\+UnlockDiagnosticVMOptions|ArchiveRelocationMode=\\d)");

  private JavaCommandLine() {}

  /**
   * Returns the command line.
   *
   * @param options the JVM options; {@link #SERIAL_GC} is dropped if the user has chosen another
   *     collector, either here or in an environment variable that Java reads
   * @param arguments the arguments of {@code mirrorctl}
   */
  public static List<String> command(List<String> options, List<String> arguments) {
    List<String> own = ManagementFactory.getRuntimeMXBean().getInputArguments();
    List<String> all = new ArrayList<>(archiveOptions(own));
    all.addAll(options);
    return command(all, arguments, System.getenv());
  }

  /** Returns those of a JVM's options that select its class data archive. */
  static List<String> archiveOptions(List<String> options) {
    return options.stream().filter(ARCHIVE.asMatchPredicate()).toList();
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
