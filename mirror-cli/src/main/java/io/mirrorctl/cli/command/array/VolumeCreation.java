package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.WaitReasonPrinter;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.image.ImportFile;
import io.mirrorctl.node.image.ImportListener;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Files;
import java.nio.file.Path;

/** Implements {@code create} without disks: the local node creates a volume in its pools. */
record VolumeCreation(NodeClient node, String name, boolean dryRun, Console console) {
  /** A call of the node. */
  private interface Call<A> {
    A run() throws IOException, InterruptedException;
  }

  private void preview(NodeRequest<?> request) throws IOException, InterruptedException {
    String plan = send(new NodeRequest.DryRun(request)).text();
    console.print(
        CommandOutputReport.builder()
            .data("created", false)
            .data("name", name)
            .data("dryRun", true)
            .data("would", plan)
            .line("dry run: %s; nothing was changed".formatted(plan))
            .build());
  }

  void create(VolumeChange.Create request) throws IOException, InterruptedException {
    if (dryRun) {
      preview(request);
    } else {
      print(send(request), CommandOutputReport.builder().build(), 0);
    }
  }

  void cloneSnapshot(VolumeCopy.Clone request) throws IOException, InterruptedException {
    if (dryRun) {
      preview(request);
      return;
    }
    VolumeCopy.Filled clone;
    try (var progress = new CopyProgress(console, "clone")) {
      clone = call(() -> node.call(request, VolumeCopy.Progress.class, progress::update));
    }
    print(clone, request.snapshot().toString());
  }

  void importImage(VolumeCopy.Target target, Path file, boolean force)
      throws IOException, InterruptedException {
    VolumeCopy.Filled volume;
    try (ImportFile image = open(target, file, force);
        var progress = new CopyProgress(console, "import")) {
      VolumeCopy.Import request = measure(image, image.request(target));
      if (dryRun) {
        preview(request);
        return;
      }
      progress.update(new VolumeCopy.Progress(0, request.imageBytes()));
      volume = call(() -> node.upload(request, sink -> image.transferTo(progress.following(sink))));
    }
    print(volume, file.toString());
  }

  private VolumeCopy.Import measure(ImportFile image, VolumeCopy.Import request)
      throws IOException {
    try (var progress = new CopyProgress(console, "measure")) {
      return image.measure(
          request,
          this::plan,
          sink -> {
            progress.update(new VolumeCopy.Progress(0, request.imageBytes()));
            return progress.following(sink);
          });
    }
  }

  private ImportFile open(VolumeCopy.Target target, Path file, boolean force) throws IOException {
    try (var progress = new CopyProgress(console, "check")) {
      return ImportFile.open(
          file,
          force,
          new ImportListener() {
            @Override
            public void note(String text) {
              progress.endLine();
              console.note("%s", text);
            }

            @Override
            public void checking(long doneBytes, long totalBytes) throws IOException {
              if (doneBytes == 0) {
                checkTarget(target);
              }
              progress.update(new VolumeCopy.Progress(doneBytes, totalBytes));
            }
          });
    }
  }

  /** Reports a missing node or an existing name before the user waits for a decompressor. */
  private void checkTarget(VolumeCopy.Target target) throws IOException {
    // The geometry is not known yet, and every pool can provide this one.
    var _ = plan(new NodeRequest.DryRun(new VolumeCopy.Import(target.withSectorSize(4096), 1)));
  }

  private String plan(NodeRequest.DryRun request) throws IOException {
    try {
      return send(request).text();
    } catch (InterruptedException _) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("the import was interrupted");
    }
  }

  /** Returns whether a source means a snapshot. An existing snapshot wins over a file. */
  boolean meansSnapshot(String source) throws IOException, InterruptedException {
    if (!SnapshotName.isSnapshot(source) || !Files.exists(Path.of(source))) {
      return SnapshotName.isSnapshot(source);
    }
    boolean exists =
        send(new NodeRequest.Snapshots()).stream()
            .filter(one -> !one.state().equals(SnapshotDetail.DELETING))
            .anyMatch(
                one -> source.equals(one.name()) || source.equals(one.volume() + "@" + one.uuid()));
    if (exists) {
      console.note(
          "using the snapshot %s; for the file with that name, write ./%s", source, source);
    }
    return exists;
  }

  private void print(VolumeCopy.Filled filled, String source)
      throws IOException, InterruptedException {
    CopyProgress.noteFaults(console, filled.faults());
    print(
        filled.volume(),
        CommandOutputReport.builder()
            .field("from", "From", source)
            .data("missingMembers", filled.missingMembers())
            .data("faults", filled.faults())
            .build(),
        filled.missingMembers());
  }

  private void print(VolumeChange.Created volume, CommandOutputReport origin, int missingMembers)
      throws IOException, InterruptedException {
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .line(
                (volume.existed() ? "volume %s already exists" : "created volume %s")
                    .formatted(name))
            .data("created", !volume.existed())
            .data("name", name)
            .data("volume", true)
            .field("uuid", "UUID", MdUuid.format(volume.uuid()))
            .field("sizeBytes", "Size", volume.sizeBytes(), ByteSize.format(volume.sizeBytes()))
            .field("sectorBytes", "Sector size", volume.sectorBytes())
            .addAll(origin)
            .table("members", volume.members().stream().map(VolumeCreation::row).toList());
    if (!volume.existed()) {
      ClusterWideCheck.Result others = ClusterWideCheck.of(node, name).awaitStarted(console);
      report
          .data("started", true)
          .addAll(others.data())
          .line(
              "%s: started%s, now and after a reboot"
                  .formatted(name, others.peers().isEmpty() ? "" : others.where()));
    }
    console.print(report.build());
    if (missingMembers > 0) {
      console.note(
          "%s is degraded, with %d of %d copies, because no other pool can take one now; the rest is added automatically as soon as one can, and mirrorctl status shows what is missing",
          name, volume.members().size(), volume.members().size() + missingMembers);
    } else if (volume.members().size() == 1) {
      console.note("a volume of one member has no redundancy until you add a second member");
    }
  }

  private static CommandOutputReport row(PoolOverview.Member member) {
    return CommandOutputReport.builder()
        .field("pool", "Pool", member.pool())
        .field("path", "Disk", member.disk())
        .build();
  }

  private <A> A send(NodeRequest<A> sent) throws IOException, InterruptedException {
    try (var _ = WaitReasonPrinter.start(console, node)) {
      return call(() -> node.call(sent));
    }
  }

  private static <A> A call(Call<A> call) throws IOException, InterruptedException {
    try {
      return call.run();
    } catch (CommandException e) {
      throw e.code() == ExitCode.NO_NODE
          ? new CommandException(
              e.code(),
              "%s; a volume needs a node with pools, so on a new host, first run mirrorctl setup --pool DIRECTORY"
                  .formatted(e.getMessage()),
              e)
          : e;
    }
  }
}
