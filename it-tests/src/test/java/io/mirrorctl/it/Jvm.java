package io.mirrorctl.it;

import com.google.common.base.Supplier;
import com.google.common.base.Suppliers;
import com.google.common.collect.ImmutableList;
import io.mirrorctl.cli.Main;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.List;

/**
 * Builds command lines that start the JVM of this test, with options suited to short-lived
 * processes.
 */
final class Jvm {
  /** The launcher's build. Its class data archive halves the startup time of a process. */
  private static final Supplier<Path> BUILD = Suppliers.memoize(Jvm::build);

  private Jvm() {}

  /**
   * Returns the command that runs {@code mirrorctl}. Unlike {@link LauncherCommand}, it needs no
   * shell.
   */
  static List<String> mirrorctl() {
    return java(
        "-XX:SharedArchiveFile=" + BUILD.get().resolve("mirrorctl.jsa"),
        "-XX:+UnlockDiagnosticVMOptions",
        "-XX:ArchiveRelocationMode=0",
        "-cp",
        BUILD.get().resolve("mirror-cli.jar").toString(),
        Main.class.getName());
  }

  /** Returns the command that runs a test class. */
  static List<String> running(Class<?> main) {
    return java("-cp", classPath(), main.getName());
  }

  static List<String> java(String... arguments) {
    return ImmutableList.<String>builder()
        .add(Path.of(System.getProperty("java.home"), "bin", "java").toString())
        .add("--enable-native-access=ALL-UNNAMED", "-XX:+ExitOnOutOfMemoryError", "-Xmx512m")
        .add("-XX:TieredStopAtLevel=1", "-XX:CompileThresholdScaling=4", "-XX:+UseSerialGC")
        .add("-Djdk.reflect.useNativeAccessorOnly=true")
        .add("-Xlog:disable") // Keeps messages about the archive out of the logs that tests read.
        .add("-Dmirrorctl.log=" + System.getProperty("mirrorctl.log", "warn"))
        .add(arguments)
        .build();
  }

  /**
   * Returns the class path of this test. The test runner starts from a jar that only references it.
   */
  static String classPath() {
    return System.getProperty("surefire.test.class.path", System.getProperty("java.class.path"));
  }

  private static Path build() {
    LauncherCommand.of("--version").environment("JAVA_HOME", System.getProperty("java.home")).run();
    try {
      return Path.of("../mirror-cli/target/run/current").toRealPath();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
