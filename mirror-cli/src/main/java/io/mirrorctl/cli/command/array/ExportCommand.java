package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.command.base.ShutdownHook;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.copy.CopyFault;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.image.BackupExport;
import io.mirrorctl.node.image.ExportFile;
import io.mirrorctl.node.image.ExportStream;
import io.mirrorctl.node.image.ExportTarget;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code export} command, which writes a snapshot as a raw image or a qcow2 file. */
@Command(
    name = "export",
    description = {
      "Write a snapshot to a file, as a raw image or a qcow2 backup.",
      "Every block is verified. A damaged block is read from another copy, and the damaged copy is"
          + " named in a note. If no copy is correct, the command fails.",
      "The file is sparse, has mode 0600, and gets its name only when it is complete. On standard"
          + " output, only the exit status shows whether the image is complete."
    },
    footer = {
      "",
      "Example: mirrorctl export db@monday monday.img",
      "         mirrorctl export db@tuesday /backup --qcow2 --since monday",
      "         mirrorctl export db@monday - >/dev/null   (only verify the snapshot)"
    })
public final class ExportCommand extends NodeSubcommand {
  @Parameters(index = "0", paramLabel = "VOLUME@NAME", description = "The snapshot.")
  private String snapshot = "";

  @Parameters(
      index = "1",
      paramLabel = "FILE",
      description =
          "The file to create, or - for standard output. With --qcow2, an existing directory.")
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

  @Option(
      names = "--qcow2",
      description =
          "Write a qcow2 file and its SHA-256 hash file into a directory. To verify and restore them, use"
              + " create --from. A repeated export verifies or completes its files.")
  private boolean qcow2;

  @Option(
      names = "--since",
      paramLabel = "NAME",
      description =
          "With --qcow2, write only the changes since this snapshot, whose hash file must be in the"
              + " directory. A restore needs all files since the last full export.")
  private Optional<String> since = Optional.empty();

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    SnapshotName name = parseArgument(() -> SnapshotName.parse(snapshot));
    if (qcow2) {
      exportBackup(name, console);
      return ExitCode.DONE;
    }
    if (since.isPresent()) {
      throw usage("a raw image cannot hold only the changes; add --qcow2, or omit --since");
    }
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
        report(name, image, target.path())
            .line(
                "%s: exported to %s (%s)".formatted(name, file, ByteSize.format(image.sizeBytes())))
            .build());
    return ExitCode.DONE;
  }

  private static CommandOutputReport.Builder report(
      SnapshotName name, VolumeCopy.Exported image, Path path) {
    return CommandOutputReport.builder()
        .data("name", name.toString())
        .data("uuid", MdUuid.format(image.uuid()))
        .data("path", path.toString())
        .data("sizeBytes", image.sizeBytes())
        .data("sectorBytes", image.sectorBytes())
        .data("faults", image.faults());
  }

  private void checkBackupOptions() {
    if (file.equals("-") || file.isEmpty()) {
      throw usage("--qcow2 writes two files; name a directory for them");
    }
    if (force) {
      throw usage("--qcow2 never replaces a file, because later backups may need it; omit --force");
    }
    if (!directories.isEmpty()) {
      throw usage("--qcow2 needs a node; omit --pool, or omit --qcow2 to write a raw image");
    }
  }

  private void exportBackup(SnapshotName name, Console console) throws IOException {
    checkBackupOptions();
    Optional<SnapshotName> base =
        parseArgument(() -> since.map(text -> BackupExport.parseBase(name, text)));
    VolumeCopy.Backup backup;
    Optional<String> missing;
    try (var progress = new CopyProgress(console, "export");
        var export =
            new BackupExport(
                new Download(node(), progress), name, base, Path.of(file), Env.system());
        var _ = new ShutdownHook("remove-partial-export", export::close)) {
      missing = export.missingFile();
      backup = export.run();
    }
    CopyProgress.noteFaults(console, backup.snapshot().faults());
    missing.ifPresent(
        other -> console.note("a restore also needs %s, which is not in %s", other, file));
    console.print(
        report(name, backup.snapshot(), backup.path())
            .line(
                "%s: %s to %s (%s, %s)"
                    .formatted(
                        name,
                        backup.existed() ? "already exported" : "exported",
                        backup.path(),
                        ByteSize.format(backup.fileBytes()),
                        base.map(one -> "the changes since " + one).orElse("a full backup")))
            .data("hashPath", backup.hashPath().toString())
            .data("sha256", backup.sha256())
            .data("fileBytes", backup.fileBytes())
            .data("increment", backup.increment())
            .data("backingFile", backup.backingFile())
            .data("existed", backup.existed())
            .build());
  }

  /** Sends the requests of a backup to the local node, and shows their progress. */
  private record Download(NodeClient node, CopyProgress progress) implements BackupExport.Node {
    @Override
    public <A> A execute(NodeRequest<A> request, ImageSink pieces) throws IOException {
      try {
        return node.download(
            request, VolumeCopy.Progress.class, progress::update, progress.following(pieces));
      } catch (InterruptedException _) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("the export was interrupted");
      }
    }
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
