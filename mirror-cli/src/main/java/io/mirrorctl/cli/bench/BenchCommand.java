package io.mirrorctl.cli.bench;

import com.google.common.io.MoreFiles;
import com.google.common.io.RecursiveDeleteOption;
import io.mirrorctl.cli.command.base.ShutdownHook;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;

/** The {@code bench} command, which measures the overhead of mirroring on this host. */
@Command(
    name = "bench",
    description = {
      "Measure the overhead of mirroring on this host.",
      "The benchmark alternates between a mirror of two new files and a plain file in"
          + " the same directory. For a comparison with other NBD servers, see"
          + " docs/evidence.md."
    })
public final class BenchCommand extends Subcommand {
  private static final ByteSize MIN_SIZE = new ByteSize(16 << 20);

  @Option(
      names = "--dir",
      paramLabel = "DIR",
      defaultValue = ".",
      description =
          "The directory for the test files, on the disk to be measured (default: the"
              + " current directory).")
  private Path directory;

  @Option(
      names = "--size",
      paramLabel = "SIZE",
      defaultValue = "256M",
      description = "The size of each of the three files (default: ${DEFAULT-VALUE}).")
  private ByteSize size;

  @Option(
      names = "--time",
      paramLabel = "TIME",
      defaultValue = "1s",
      description =
          "The duration of one measurement. Each workload is measured five times on both"
              + " the mirror and the plain file (default: ${DEFAULT-VALUE}).")
  private String time;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (size.isMax() || size.bytes() < MIN_SIZE.bytes()) {
      throw usage(
          "--size %s: specify a size of at least %s that fits in the free space", size, MIN_SIZE);
    }
    Duration duration = parseDuration("--time", time);
    Path files = Files.createTempDirectory(directory, "mirrorctl-bench-");
    try (var _ = new ShutdownHook("mirror-bench-cleaner", () -> removeLeftover(files))) {
      long bytes = size.bytes() / MIN_SIZE.bytes() * MIN_SIZE.bytes();
      List<MirrorBenchmark.Result> results =
          new MirrorBenchmark(Env.system()).run(files, bytes, duration);
      console.print(
          CommandOutputReport.builder()
              .table("loads", results.stream().map(BenchCommand::row).toList())
              .build());
      return ExitCode.DONE;
    } finally {
      MoreFiles.deleteRecursively(files, RecursiveDeleteOption.ALLOW_INSECURE);
    }
  }

  private static void removeLeftover(Path files) {
    try {
      if (Files.exists(files)) {
        MoreFiles.deleteRecursively(files, RecursiveDeleteOption.ALLOW_INSECURE);
      }
    } catch (IOException e) {
      // Ignore the error. The name of the leftover directory shows that the benchmark created it.
    }
  }

  private static CommandOutputReport row(MirrorBenchmark.Result result) {
    MirrorBenchmark.Workload load = result.load();
    String kind =
        switch (load.kind()) {
          case READ -> "read";
          case WRITE -> "write";
          case WRITE_AND_FLUSH -> "write and flush";
        };
    return CommandOutputReport.builder()
        .field("request", "Requests", kind)
        .field("bytes", "Size", load.bytes(), ByteSize.format(load.bytes()))
        .field("atOnce", "Depth", load.queueDepth())
        .field("plainPerSecond", "Plain/s", Math.round(result.plain()))
        .field("mirrorPerSecond", "Mirror/s", Math.round(result.mirror()))
        .field(
            "ratio",
            "Mirror/plain",
            Math.round(result.ratio() * 100) / 100.0,
            "%.2f".formatted(result.ratio()))
        .build();
  }
}
