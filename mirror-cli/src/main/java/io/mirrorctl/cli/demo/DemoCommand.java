package io.mirrorctl.cli.demo;

import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.Report;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;

@Command(
    name = "demo",
    description = {
      "Watch a node die while it writes, and nothing get lost.",
      "Two nodes run on one mirror, and one is killed. Every byte is checked."
    })
public final class DemoCommand extends Subcommand {
  private static final String NEXT =
      """

      Now try it yourself. This makes a mirror of two files, and serves it:

        truncate -s 1G a.img b.img
        mirrorctl create vol a.img b.img
        mirrorctl node --name n1 --nbd 127.0.0.1:10809 --assemble vol=a.img,b.img

      mirrorctl help mounting tells how to put a file system on it.
      """;

  @Option(
      names = "--ha",
      description =
          "Have both nodes serve the mirror over iSCSI, as one disk with two paths; the writer goes on by the other path when one node is killed.")
  private boolean ha;

  @Option(
      names = "--checksums",
      description =
          "Change bytes of one disk instead: checksums show which disk is right, the client reads the right data, and the disk is mended.")
  private boolean checksums;

  @Option(
      names = "--input",
      paramLabel = "FILE",
      description = "The data to be mirrored; else a large file of the running Java.")
  private Optional<Path> input;

  @Option(
      names = "--size",
      paramLabel = "SIZE",
      description = "Use at most so much of it (default: 128M, with --checksums 32M).")
  private Optional<ByteSize> most;

  @Option(
      names = "--keep",
      paramLabel = "DIR",
      description =
          "Put the disks and the logs of the nodes there and leave them; else they are temporary.")
  private Optional<Path> keep;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    ByteSize size = most.orElseGet(() -> new ByteSize(checksums ? 32 << 20 : 128 << 20));
    if (size.bytes() < 1) {
      throw usage("--size %s: there has to be something to copy", size);
    }
    if (ha && checksums) {
      throw usage("--ha and --checksums are two demos; choose one");
    }
    logErrorsOnly(); // that a killed node is gone is no news here
    Path file = input.orElseGet(() -> Path.of(System.getProperty("java.home"), "lib", "modules"));
    Report report;
    try (DemoInput text = DemoInput.open(file.toAbsolutePath().normalize(), size.bytes())) {
      var demo = new Demo(text, keep.map(path -> path.toAbsolutePath().normalize()), console);
      report =
          checksums
              ? demo.run(1, scenes -> new ChecksumsStory(text, scenes).tell())
              : ha
                  ? demo.run(2, scenes -> new HeadsStory(text, scenes).tell())
                  : demo.run(2, scenes -> new DemoStory(text, scenes).tell());
    }
    if (console.isForPeople()) {
      console.out().print(checksums ? NEXT.replace("create vol", "create --checksums vol") : NEXT);
      console.out().flush();
    } else {
      console.print(report);
    }
    return ExitCode.DONE;
  }
}
