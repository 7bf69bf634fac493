package io.mirrorctl.core.fuzz;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.io.MoreFiles;
import com.google.common.io.RecursiveDeleteOption;
import java.io.IOException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/**
 * A runner for Jazzer, which searches in a separate process for inputs that increase the coverage
 * of a target. That process finds its target through {@link #fuzzerInitialize} and {@link
 * #fuzzerTestOneInput}, as Jazzer requires.
 */
public final class Jazzer {
  private static final String MAIN = "com.code_intelligence.jazzer.Jazzer";
  private static FuzzTarget target;

  private Jazzer() {}

  /** Selects the target. The arguments are the class and the name of the target. */
  public static void fuzzerInitialize(String[] arguments) throws ClassNotFoundException {
    target =
        FuzzTarget.of(Class.forName(arguments[0])).stream()
            .filter(one -> one.name().equals(arguments[1]))
            .findAny()
            .orElseThrow();
  }

  /** Tries one input. */
  public static void fuzzerTestOneInput(byte[] input) {
    target.check(input);
  }

  /**
   * Fuzzes for the given time, starting from the corpus, and adds the inputs that increased
   * coverage.
   */
  static void run(FuzzTarget target, Corpus corpus, int seconds)
      throws IOException, InterruptedException {
    Path directory = Files.createTempDirectory("fuzz-" + target.name());
    try {
      Path all = Files.createDirectory(directory.resolve("all"));
      Path found = Files.createDirectory(directory.resolve("found"));
      for (byte[] input : corpus.inputs()) {
        Files.write(Files.createTempFile(all, "kept", ""), input);
      }
      int exitStatus = runProcess(target, all, found, seconds);
      assertThat(read(found).stream().map(Corpus::line)).as("fails; for the corpus").isEmpty();
      assertThat(exitStatus).as("exit code of Jazzer").isZero();
      corpus.replaceWith(read(all));
    } finally {
      MoreFiles.deleteRecursively(directory, RecursiveDeleteOption.ALLOW_INSECURE);
    }
  }

  private static int runProcess(FuzzTarget target, Path all, Path found, int seconds)
      throws IOException, InterruptedException {
    List<String> command = new ArrayList<>();
    command.add(Path.of(System.getProperty("java.home"), "bin", "java").toString());
    command.addAll(
        List.of("--enable-native-access=ALL-UNNAMED", "--sun-misc-unsafe-memory-access=allow"));
    command.addAll(List.of("-Xmx1g", "-cp", System.getProperty("java.class.path"), MAIN));
    command.add("--target_class=" + Jazzer.class.getName());
    command.add("--target_args=%s %s".formatted(target.type().getName(), target.name()));
    command.add("--instrumentation_includes=io.mirrorctl.**");
    command.add("--custom_hook_includes=io.mirrorctl.**");
    command.add("--disabled_hooks=com.code_intelligence.jazzer.sanitizers.*");
    command.add("--reproducer_path=" + found.getParent());
    command.add("-artifact_prefix=%s/".formatted(found));
    command.add("-timeout=20");
    command.add("-rss_limit_mb=0");
    command.add("-print_final_stats=1");
    command.add("-max_total_time=" + seconds);
    command.add(all.toString());
    return new ProcessBuilder(command).inheritIO().start().waitFor();
  }

  private static List<byte[]> read(Path directory) throws IOException {
    List<byte[]> inputs = new ArrayList<>();
    try (DirectoryStream<Path> files = Files.newDirectoryStream(directory)) {
      for (Path file : files) {
        inputs.add(Files.readAllBytes(file));
      }
    }
    return inputs;
  }
}
