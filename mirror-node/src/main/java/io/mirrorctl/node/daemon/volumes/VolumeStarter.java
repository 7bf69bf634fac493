package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.cluster.reconcile.ArrayReconciler;
import io.mirrorctl.cluster.reconcile.ArrayState;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.daemon.DiskScanResult;
import io.mirrorctl.node.daemon.DiskScanResult.Outcome;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.arrays.ProtocolFrontEnd;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;

/**
 * Starts volumes on an operator's command, and waits for automatic starts.
 *
 * <p>Threading: any thread.
 */
record VolumeStarter(
    Volumes volumes,
    VolumeDeclarations declarations,
    VolumeUseGuard guard,
    DeletedVolumeRule deleted,
    RunningArrayRegistry arrays,
    Env env) {
  private static final Backoff POLLS = new Backoff(Duration.ofMillis(2), Duration.ofMillis(50));

  /** How long the wait continues after a failed attempt, which allows for two retries. */
  private static final Duration RETRY_TIME = Duration.ofSeconds(5);

  /** Returns the files for a start. Every start of a volume calls this method first. */
  List<String> files(String name, UUID uuid, boolean automatic) throws IOException {
    guard.refresh();
    if (automatic) {
      deleted.checkStart(name, uuid);
    }
    return volumes.disksToStart(name, uuid, automatic);
  }

  /** Returns the record of a ready volume. */
  VolumeRecord ready(String name) throws IOException {
    return volumes
        .find(name)
        .filter(record -> record.state() == VolumeRecord.State.READY)
        .orElseThrow(() ->
            ArrayException.failed(
                "there is no volume %s; mirrorctl status lists the volumes and unclaimed files"
                    .formatted(name)));
  }

  /** Waits for the automatic start of a ready volume, for as long as an attempt is in progress. */
  RunningArray awaitRunning(VolumeRecord volume) throws IOException, InterruptedException {
    declarations.reload();
    String name = volume.name();
    long start = env.millis();
    OptionalLong failedAt = OptionalLong.empty();
    for (Duration pause = POLLS.first(); ; pause = POLLS.after(pause)) {
      ArrayState<RunningArray> state = arrays.state(name);
      Optional<RunningArray> running = state.running();
      if (running.filter(array -> array.uuid().equals(volume.uuid())).isPresent()) {
        return running.get();
      }
      // A deleted volume of the same name is about to be stopped, and then this one starts.
      boolean isStarting =
          state instanceof ArrayState.Waiting
              ? state.failure().isEmpty()
              : running.filter(RunningArray::isVolume).isPresent()
                  && env.millis() - start < Await.DEFAULT_TIMEOUT.toMillis();
      if (failedAt.isEmpty() && !isStarting) {
        failedAt = OptionalLong.of(env.millis());
      }
      if (failedAt.isPresent() && env.millis() - failedAt.getAsLong() >= RETRY_TIME.toMillis()) {
        RunningArray other = arrays.find(name);
        if (!other.uuid().equals(volume.uuid())) {
          throw ArrayException.failed(
              "another array runs as %1$s on this node; run mirrorctl stop %1$s".formatted(name));
        }
      }
      if (!declarations.isReady(volume.uuid())) {
        throw ArrayException.failed(name + " was deleted or forgotten by another command");
      }
      env.sleep(pause);
    }
  }

  /** Starts a volume from all its available files. */
  RunningArray start(VolumeChange.Start request) throws IOException, InterruptedException {
    String name = request.array();
    VolumeRecord volume = ready(name);
    declarations.reload();
    return assemble(
        new NodeRequest.Assemble(
            name,
            files(name, volume.uuid(), false),
            request.run(),
            request.readOnly() || volume.readOnly(),
            request.force(),
            request.coherent() || volume.coherent()),
        Optional.of(volume.uuid()));
  }

  /** Starts a volume from the given files, and records the members that it was started without. */
  RunningArray assemble(NodeRequest.Assemble request, Optional<UUID> uuid)
      throws IOException, InterruptedException {
    if (request.run() && !request.readOnly()) {
      arrays.checkNameAvailable(request.array());
      volumes.leaveOut(request.array(), request.disks());
    }
    RunningArray array = arrays.assemble(request, uuid);
    arrays.frontEnds().forEach(ProtocolFrontEnd::onArraysChanged);
    return array;
  }

  /** Returns the names of the volumes that are declared, but are not running. */
  List<String> notRunning() throws IOException {
    declarations.reload();
    return arrays.table().stream()
        .filter(entry -> entry.state().running().isEmpty())
        .map(ArrayReconciler.Entry::name)
        .filter(name -> declarations.declared(name).isPresent())
        .toList();
  }

  /** Makes one attempt to start each volume that is not running, concurrently. */
  DiskScanResult startAll(boolean run) throws IOException, InterruptedException {
    List<CompletableFuture<DiskScanResult.Entry>> starts =
        notRunning().stream()
            .map(name -> Await.start(env.ioOrHere(), () -> tryToStart(name, run)))
            .toList();
    List<DiskScanResult.Entry> entries = new ArrayList<>();
    for (CompletableFuture<DiskScanResult.Entry> start : starts) {
      entries.add(Await.interruptibly(start, "starting the volumes"));
    }
    return new DiskScanResult(0, entries, List.of());
  }

  private DiskScanResult.Entry tryToStart(String name, boolean run) throws IOException {
    Optional<UUID> declared = declarations.declared(name);
    Optional<String> uuid = declared.map(MdUuid::format);
    try {
      // The operator has not named this volume, so a doubt about its identity still holds it back.
      var _ = files(name, ready(name).uuid(), true);
      RunningArray _ = start(new VolumeChange.Start(name, run, false, false, false));
      return new DiskScanResult.Entry(name, uuid, Outcome.ASSEMBLED, Optional.empty());
    } catch (IOException e) {
      String reason =
          e instanceof ArrayException refusal ? refusal.withoutArrayName() : e.getMessage();
      return arrays.isRunning(name)
          ? new DiskScanResult.Entry(name, uuid, Outcome.RUNNING, Optional.empty())
          : new DiskScanResult.Entry(name, uuid, Outcome.FAILED, Optional.ofNullable(reason));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while starting " + name);
    }
  }
}
