package io.mirrorctl.node.daemon.process;

import com.google.common.collect.ImmutableList;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;

/** How to run {@code mirrorctl} anew, by the same Java and the same classes as this process. */
public final class OwnJava {
  /** The collector for processes that hold little. */
  public static final String SERIAL = "-XX:+UseSerialGC";

  /**
   * For a process that holds 32 MiB of writes at most: all else is gone with its request, so a
   * small young generation serves as well as a large one.
   */
  public static final ImmutableList<String> LITTLE =
      ImmutableList.of(
          "-Xms16m", "-Xmx160m", "-XX:MaxNewSize=8m", "-XX:TrimNativeHeapInterval=15000");

  private static final Pattern COLLECTOR = Pattern.compile("-XX:\\+Use\\w*GC\\b");

  private OwnJava() {}

  /**
   * The command line.
   *
   * @param options of the Java machine; {@link #SERIAL} gives way to a collector that the user has
   *     chosen, here or by a variable that Java reads
   * @param arguments of {@code mirrorctl}
   */
  public static List<String> command(List<String> options, List<String> arguments) {
    return command(options, arguments, System.getenv());
  }

  static List<String> command(
      List<String> options, List<String> arguments, Map<String, String> environment) {
    List<String> command = new ArrayList<>();
    command.add(Path.of(System.getProperty("java.home"), "bin", "java").toString());
    command.add("--enable-native-access=ALL-UNNAMED");
    command.addAll(options);
    String chosen =
        "%s %s %s"
            .formatted(
                String.join(" ", options).replace(SERIAL, ""),
                environment.get("JAVA_TOOL_OPTIONS"),
                environment.get("JDK_JAVA_OPTIONS"));
    if (COLLECTOR.matcher(chosen).find()) {
      command.remove(SERIAL); // Java refuses to start with two
    }
    command.addAll(List.of("-cp", System.getProperty("java.class.path"), "io.mirrorctl.cli.Main"));
    command.addAll(arguments);
    return command;
  }
}
