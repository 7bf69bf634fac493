package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.CopyFault;
import io.mirrorctl.core.copy.ImageSource;
import io.mirrorctl.core.copy.SnapshotDifference;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.CheckedSnapshot;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.nbd.SnapshotExports;
import io.mirrorctl.volume.restore.SnapshotChecker;
import io.mirrorctl.volume.restore.VolumeCopies;
import io.mirrorctl.volume.state.CreatedVolume;
import io.mirrorctl.volume.state.VolumeRequest;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;

/**
 * Executes the requests of {@link VolumeCopy}, their dry runs, and the check of snapshots.
 *
 * <p>Threading: any thread.
 */
public final class CopyCommands {
  private static final System.Logger LOG = System.getLogger(CopyCommands.class.getName());
  private static final long PROGRESS_INTERVAL_MILLIS = 200;

  private final VolumeCopies copies;
  private final VolumeCommands volumes;
  private final SnapshotExports exports;
  private final String host;
  private final Env env;

  /**
   * Creates the handler.
   *
   * @param host the name that this node's pools have before the colon
   */
  public CopyCommands(VolumeCommands volumes, SnapshotExports exports, String host, Env env) {
    this.copies = volumes.copies();
    this.volumes = volumes;
    this.exports = exports;
    this.host = host;
    this.env = env;
  }

  /** Executes a request, and returns the response that it declares. */
  public Object execute(VolumeCopy<?> request, ControlServer.Listener client)
      throws IOException, InterruptedException {
    return switch (request) {
      case VolumeCopy.Attach r ->
          new VolumeCopy.Attachable(exports.add(copies.open(sourceOf(r.snapshot()))).toString());
      case VolumeCopy.Clone r -> {
        VolumeCopies.Cloned clone = cloneSnapshot(r, client, false);
        yield start(clone.volume(), r.volume(), report(r.snapshot(), clone.faults()));
      }
      case VolumeCopy.Import r -> start(importImage(r, client, false), r.volume(), List.of());
      case VolumeCopy.Export r -> export(r.snapshot(), client);
      case VolumeCopy.ExportChanges r -> exportChanges(r, client);
    };
  }

  /** Describes what a request would do. */
  public String dryRun(VolumeCopy<?> request) throws IOException {
    ControlServer.Listener nobody = ControlServer.Listener.NO_OP;
    return switch (request) {
      case VolumeCopy.Attach _ ->
          throw new CommandException(ExitCode.USAGE, "an attachment has no dry run");
      case VolumeCopy.Clone r -> describe(cloneSnapshot(r, nobody, true).volume(), r.volume());
      case VolumeCopy.Import r -> describe(importImage(r, nobody, true), r.volume());
      case VolumeCopy.Export _, VolumeCopy.ExportChanges _ ->
          throw new CommandException(ExitCode.USAGE, "an export has no dry run");
    };
  }

  private static String describe(CreatedVolume plan, VolumeCopy.Target target) {
    return VolumeCommands.describe(plan)
        + (plan.pools().size() < target.members() ? ", and would start degraded" : "");
  }

  private VolumeCopies.Cloned cloneSnapshot(
      VolumeCopy.Clone request, ControlServer.Listener client, boolean dryRun) throws IOException {
    return copies.cloneSnapshot(
        requestOf(request.volume()), sourceOf(request.snapshot()), progressOf(client, env), dryRun);
  }

  /** Clones a snapshot, without waiting for the volume to start. */
  CreatedVolume restore(VolumeRequest request, SnapshotName snapshot, ControlServer.Listener client)
      throws IOException {
    VolumeCopies.Cloned clone =
        copies.cloneSnapshot(request, sourceOf(snapshot), progressOf(client, env), false);
    var _ = report(snapshot, clone.faults());
    return clone.volume();
  }

  static VolumeCopies.Progress progressOf(ControlServer.Listener client, Env env) {
    return new VolumeCopies.Progress() {
      private long dueMillis = env.millis();

      @Override
      public void report(long doneBytes, long totalBytes) throws IOException {
        if (env.millis() >= dueMillis) {
          dueMillis = env.millis() + PROGRESS_INTERVAL_MILLIS;
          client.progress(new VolumeCopy.Progress(doneBytes, totalBytes));
        }
      }
    };
  }

  /** Checks the copies of snapshots. */
  public List<CheckedSnapshot> check(
      NodeRequest.CheckSnapshots request, ControlServer.Listener client) throws IOException {
    SnapshotChecker checker = copies.checker();
    if (request.onlyOnCoordinator() && !checker.isCoordinator()) {
      return List.of();
    }
    List<SnapshotChecker.Result> results =
        request.name().isPresent()
            ? checker.checkOne(request.array(), request.name().get(), progressOf(client, env))
            : checker.checkAll(request.array(), progressOf(client, env));
    return results.stream().map(SnapshotDetails::checked).toList();
  }

  private CreatedVolume importImage(
      VolumeCopy.Import request, ControlServer.Listener client, boolean dryRun) throws IOException {
    ImageSource image =
        sink -> {
          client.progress(new VolumeCopy.Progress(0, request.imageBytes()));
          client.receiveImage(sink);
        };
    return copies.importImage(
        requestOf(request.volume()), request.imageBytes(), request.dataBytes(), image, dryRun);
  }

  private VolumeCopy.Filled start(
      CreatedVolume volume, VolumeCopy.Target target, List<String> faults)
      throws IOException, InterruptedException {
    return new VolumeCopy.Filled(
        volumes.start(volume), target.members() - volume.pools().size(), faults);
  }

  private VolumeCopy.Exported export(SnapshotName name, ControlServer.Listener client)
      throws IOException {
    try (SnapshotReader reader = copies.open(sourceOf(name))) {
      SnapshotDescription snapshot = reader.description();
      client.progress(new VolumeCopy.Progress(0, snapshot.sizeBytes()));
      reader.transferTo(client::sendPiece);
      return new VolumeCopy.Exported(
          snapshot.id().uuid(),
          snapshot.sizeBytes(),
          snapshot.sectorBytes(),
          report(name, reader.faults()));
    }
  }

  private VolumeCopy.Exported exportChanges(
      VolumeCopy.ExportChanges request, ControlServer.Listener client) throws IOException {
    var baseName = new SnapshotName(request.snapshot().volume(), request.base().toString());
    try (SnapshotReader reader = copies.open(sourceOf(request.snapshot()))) {
      SnapshotDescription snapshot = reader.description();
      try (SnapshotReader base = copies.open(sourceOf(baseName))) {
        if (!base.description().id().uuid().equals(request.base())
            || !base.description().array().equals(snapshot.array())) {
          throw ArrayException.failed(
              "%s is a snapshot of another volume that had the same name"
                  .formatted(base.description().id().label()));
        }
        client.progress(new VolumeCopy.Progress(0, snapshot.sizeBytes()));
        new SnapshotDifference(base, reader)
            .toleratingDamagedBase()
            .transferTo(
                VolumeCopy.ExportChanges.CLUSTER_BYTES,
                new ChangeSender(client::sendPiece, snapshot.sizeBytes()));
        List<String> faults = new ArrayList<>(report(request.snapshot(), reader.faults()));
        faults.addAll(report(baseName, base.faults()));
        return new VolumeCopy.Exported(
            snapshot.id().uuid(), snapshot.sizeBytes(), snapshot.sectorBytes(), faults);
      } catch (ArrayException e) {
        throw ArrayException.failed(
            VolumeCopy.ExportChanges.refusal(snapshot.id().label(), String.valueOf(e.getMessage())),
            e);
      }
    }
  }

  private static List<String> report(SnapshotName snapshot, List<CopyFault> faults) {
    List<String> texts = faults.stream().map(CopyFault::describe).toList();
    texts.forEach(text -> LOG.log(Level.WARNING, "{0}: {1}", snapshot, text));
    return texts;
  }

  private VolumeCopies.Source sourceOf(SnapshotName snapshot) {
    return new VolumeCopies.Source(snapshot.volume(), snapshot.name(), host);
  }

  private VolumeRequest requestOf(VolumeCopy.Target target) throws IOException {
    return volumes.resolve(
        new VolumeRequest(
            target.name(),
            target.sizeBytes(),
            target.members(),
            target.sectorBytes(),
            target.pools(),
            target.coherent()));
  }
}
