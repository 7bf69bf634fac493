package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.command.base.ShutdownHook;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.copy.CopyFault;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.image.ExportFile;
import io.mirrorctl.node.image.ExportStream;
import io.mirrorctl.node.image.ExportTarget;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code export} command, which writes a snapshot as a raw image. */
@Command(
    name = "export",
    description = {
      "Write a snapshot to a file, as a raw image.",
      "Every block is verified. A damaged block is read from another copy, and the damaged copy is"
          + " named in a note. If no copy is correct, the command fails.",
      "The file is sparse, has mode 0600, and gets its name only when it is complete. On standard"
          + " output, only the exit status shows whether the image is complete."
    },
    footer = {
      "",
      "Example: mirrorctl export db@monday monday.img",
      "         mirrorctl export db@monday - >/dev/null   (only verify the snapshot)"
    })
public final class ExportCommand extends NodeSubcommand {
  @Parameters(index = "0", paramLabel = "VOLUME@NAME", description = "The snapshot.")
  private String snapshot = "";

  @Parameters(
      index = "1",
      paramLabel = "FILE",
      description = "The file to create, or - for standard output.")
  private String file = "";

  @Option(
      names = "--force",
      description = "Replace an existing file. A device or a file in a pool is never replaced.")
  private boolean force;

  @Option(
      names = "--pool",
      paramLabel = "DIRECTORY",
      description =
          "Read the snapshot from the directory of a pool, which needs neither a node nor"
              + " ZooKeeper. Repeat the option to use several copies.")
  private List<Path> directories = List.of();

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    SnapshotName name = parseArgument(() -> SnapshotName.parse(snapshot));
    if (file.equals("-")) {
      if (Console.standardOutputIsTerminal()) {
        throw usage("standard output is a terminal; redirect it, or name a file");
      }
      VolumeCopy.Exported _ = export(name, new ExportStream(), console);
      return ExitCode.DONE;
    }
    var target = new ExportFile(Path.of(file), force, Env.system());
    VolumeCopy.Exported image = export(name, target, console);
    console.print(
        CommandOutputReport.builder()
            .line(
                "%s: exported to %s (%s)".formatted(name, file, ByteSize.format(image.sizeBytes())))
            .data("name", name.toString())
            .data("uuid", MdUuid.format(image.uuid()))
            .data("path", target.path().toString())
            .data("sizeBytes", image.sizeBytes())
            .data("sectorBytes", image.sectorBytes())
            .data("faults", image.faults())
            .build());
    return ExitCode.DONE;
  }

  private VolumeCopy.Exported export(SnapshotName name, ExportTarget target, Console console)
      throws IOException, InterruptedException {
    VolumeCopy.Exported image;
    try (var _ = new ShutdownHook("remove-partial-export", target::close);
        target;
        var progress = new CopyProgress(console, "export")) {
      image =
          directories.isEmpty()
              ? fromNode(name, target, progress)
              : fromDirectories(name, target, progress);
      target.finish(image.sizeBytes());
    }
    CopyProgress.noteFaults(console, image.faults());
    if (image.sectorBytes() != 512) {
      console.note(
          "a raw image does not record its sector size, so import this one with --sector-size %d",
          image.sectorBytes());
    }
    return image;
  }

  private VolumeCopy.Exported fromNode(SnapshotName name, ImageSink target, CopyProgress progress)
      throws IOException, InterruptedException {
    try {
      return node()
          .download(
              new VolumeCopy.Export(name),
              VolumeCopy.Progress.class,
              progress::update,
              progress.following(target));
    } catch (CommandException e) {
      throw e.code() == ExitCode.NO_NODE
          ? new CommandException(
              e.code(), e.getMessage() + ". To read a pool without a node, add --pool DIRECTORY", e)
          : e;
    }
  }

  private VolumeCopy.Exported fromDirectories(
      SnapshotName name, ImageSink target, CopyProgress progress) throws IOException {
    try (SnapshotReader reader = PoolDirectories.open(directories, name)) {
      SnapshotDescription image = reader.description();
      progress.update(new VolumeCopy.Progress(0, image.sizeBytes()));
      reader.transferTo(progress.following(target));
      return new VolumeCopy.Exported(
          image.id().uuid(),
          image.sizeBytes(),
          image.sectorBytes(),
          reader.faults().stream().map(CopyFault::describe).toList());
    }
  }
}
