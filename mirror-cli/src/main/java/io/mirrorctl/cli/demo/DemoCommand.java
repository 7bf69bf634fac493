package io.mirrorctl.cli.demo;

import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;

/** The {@code demo} command, which kills a node during writes and verifies that no data is lost. */
@Command(
    name = "demo",
    description = {
      "Kill a node during writes and verify that no data is lost.",
      "The demo starts two nodes that share a mirror, kills one of them, and verifies"
          + " every byte."
    })
public final class DemoCommand extends Subcommand {
  private static final String NEXT_STEPS =
      """

      Now try it yourself. These commands create and serve a mirror of two files:

        truncate -s 1G a.img b.img
        mirrorctl create vol a.img b.img
        mirrorctl node --name n1 --nbd unix:n1.nbd --assemble vol=a.img,b.img

      mirrorctl help mounting explains how to put a file system on it.
      """;

  @Option(
      names = "--ha",
      description =
          "Demonstrate iSCSI failover. Both nodes serve the mirror as one disk with two"
              + " paths. When one node is killed, the client continues on the other path.")
  private boolean ha;

  @Option(
      names = "--checksums",
      description =
          "Demonstrate checksums. The demo corrupts one disk, the client still reads the"
              + " correct data, and the disk is repaired.")
  private boolean checksums;

  @Option(
      names = "--input",
      paramLabel = "FILE",
      description = "The file to copy to the mirror (default: a large file from the Java runtime).")
  private Optional<Path> input;

  @Option(
      names = "--size",
      paramLabel = "SIZE",
      description = "The maximum amount of input to copy (default: 32M).")
  private Optional<ByteSize> maxSize;

  @Option(
      names = "--keep",
      paramLabel = "DIR",
      description =
          "Store the disks and node logs in this directory and keep them. By default,"
              + " they are deleted when the demo finishes.")
  private Optional<Path> keep;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    ByteSize size = maxSize.orElseGet(() -> new ByteSize(32 << 20));
    if (size.bytes() < 1) {
      throw usage("--size %s: the size must be greater than 0", size);
    }
    if (ha && checksums) {
      throw usage("--ha and --checksums select different demos; choose one");
    }
    logErrorsOnly(); // Warnings about the killed node are expected here.
    Path file = input.orElseGet(() -> Path.of(System.getProperty("java.home"), "lib", "modules"));
    CommandOutputReport report;
    try (DemoInputFile inputFile =
        DemoInputFile.open(file.toAbsolutePath().normalize(), size.bytes())) {
      var demo =
          new DemoScenarioRunner(
              inputFile, keep.map(path -> path.toAbsolutePath().normalize()), console);
      report =
          checksums
              ? demo.run(1, steps -> new ChecksumScenario(inputFile, steps).run())
              : ha
                  ? demo.run(2, steps -> new IscsiFailoverScenario(inputFile, steps).run())
                  : demo.run(2, steps -> new NodeFailureScenario(inputFile, steps).run());
    }
    if (console.isHumanReadable()) {
      console.out().print(NEXT_STEPS);
      console.out().flush();
    } else {
      console.print(report);
    }
    return ExitCode.DONE;
  }
}
