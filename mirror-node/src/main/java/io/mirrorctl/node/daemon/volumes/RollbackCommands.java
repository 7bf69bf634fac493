package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.CopyFault;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeRollback;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import io.mirrorctl.node.daemon.volumes.VolumeUsers.Purpose;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.restore.Rollbacks;
import io.mirrorctl.volume.restore.VolumeCopies;
import io.mirrorctl.volume.state.RollbackAdvice;
import io.mirrorctl.volume.state.RollbackRecord;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * Executes the requests of {@link VolumeRollback}.
 *
 * <p>Threading: any thread.
 */
public final class RollbackCommands {
  private static final System.Logger LOG = System.getLogger(RollbackCommands.class.getName());
  private static final long PROGRESS_INTERVAL_MILLIS = 200;

  private final Volumes volumes;
  private final VolumeStarter starter;
  private final ClientExclusion exclusion;
  private final VolumeUsers users;
  private final RunningArrayRegistry arrays;
  private final String host;
  private final EventFeed events;
  private final Env env;

  RollbackCommands(
      Volumes volumes,
      VolumeStarter starter,
      VolumeUseGuard guard,
      VolumeUsers users,
      RunningArrayRegistry arrays,
      String host,
      EventFeed events,
      Env env) {
    this.volumes = volumes;
    this.starter = starter;
    this.exclusion = new ClientExclusion(guard, users, Purpose.ROLLBACK);
    this.users = users;
    this.arrays = arrays;
    this.host = host;
    this.events = events;
    this.env = env;
  }

  /** Executes a request, and returns the response that it declares. */
  public Object execute(VolumeRollback<?> request, ControlServer.Listener client)
      throws IOException, InterruptedException {
    return switch (request) {
      case VolumeRollback.Check r -> check(r);
      case VolumeRollback.Run r -> run(r, client);
      case VolumeRollback.Accept r -> accept(r.array(), client);
      case VolumeRollback.State r -> state(r.array());
    };
  }

  /** Describes what a request would do. */
  public String dryRun(VolumeRollback<?> request) throws IOException {
    if (request instanceof VolumeRollback.Accept(String name)) {
      return "%s would serve its mixture of old and new data"
          .formatted(findIncomplete(name).name());
    }
    throw new CommandException(ExitCode.USAGE, "this request has no dry run; use check-rollback");
  }

  private VolumeRollback.Plan check(VolumeRollback.Check request)
      throws IOException, InterruptedException {
    Rollbacks.Plan plan =
        volumes.rollbacks().plan(awaitSource(request.snapshot()), request.noUndo());
    SnapshotDescription target = plan.target();
    UUID array = starter.ready(request.snapshot().volume()).uuid();
    exclusion.check(
        request.snapshot().volume(), array, request.detaching(), request.initiatorsStopped());
    return new VolumeRollback.Plan(
        target.id().label(),
        target.id().uuid(),
        target.time(),
        plan.volumeBytes(),
        target.sizeBytes(),
        plan.incomplete(),
        plan.takesUndo(),
        users.describeLun(array).stream().toList());
  }

  private VolumeRollback.Result run(VolumeRollback.Run request, ControlServer.Listener client)
      throws IOException, InterruptedException {
    long start = env.millis();
    Rollbacks.Result result =
        volumes
            .rollbacks()
            .run(
                awaitSource(request.snapshot()),
                request.noUndo(),
                (volume, array) -> exclusion.hold(volume, array, request.initiatorsStopped()),
                new Reporter(client));
    RollbackRecord snapshots = result.snapshots();
    List<String> faults = result.faults().stream().map(CopyFault::describe).toList();
    faults.forEach(text -> LOG.log(Level.WARNING, "{0}: {1}", request.snapshot(), text));
    publish(
        request.snapshot().volume(),
        "was rolled back to "
            + snapshots.target()
            + snapshots.undo().map(undo -> ", and " + undo + " has its previous data").orElse(""));
    return new VolumeRollback.Result(
        snapshots.target(),
        snapshots.undo(),
        result.writtenBytes(),
        result.undoMillis(),
        env.millis() - start - result.undoMillis(),
        faults);
  }

  /** Waits for the volume, because the node may have only just started. */
  private VolumeCopies.Source awaitSource(SnapshotName snapshot)
      throws IOException, InterruptedException {
    if (volumes.find(snapshot.volume()).isEmpty()) {
      throw ArrayException.failed(
          "there is no volume %s to roll back; mirrorctl status lists the volumes, and mirrorctl create NAME --from %s restores the snapshot of a deleted one"
              .formatted(snapshot.volume(), snapshot));
    }
    var _ = starter.awaitRunning(starter.ready(snapshot.volume()));
    return new VolumeCopies.Source(snapshot.volume(), snapshot.name(), host);
  }

  private NodeRequest.Outcome accept(String name, ControlServer.Listener client)
      throws IOException {
    RunningArray array = findIncomplete(name);
    Optional<VolumeRecord> volume =
        array.isVolume()
            ? volumes.find(name).filter(one -> one.uuid().equals(array.uuid()))
            : Optional.empty();
    if (volume.isPresent()) {
      volumes.rollbacks().accept(volume.get(), (_, _, _) -> client.heartbeat());
    } else {
      // Member files that were copied out of their pools run as an ordinary array.
      array.mirror().incomplete().clear();
    }
    String outcome = "serves the mixture of old and new data that its rollback has left";
    publish(name, outcome);
    return new NodeRequest.Outcome(
        "%s %s; check its file system before you use it".formatted(name, outcome));
  }

  private RunningArray findIncomplete(String name) throws ArrayException {
    RunningArray array = arrays.find(name);
    if (!array.mirror().incomplete().isSet()) {
      throw ArrayException.failed(
          "%s has no incomplete rollback, so there is nothing to accept".formatted(name));
    }
    return array;
  }

  private VolumeRollback.Status state(String name) throws IOException {
    RunningArray array = arrays.find(name);
    volumes.rollbacks().refreshAdvice();
    Optional<RollbackAdvice> advice =
        volumes.rollbacks().advice().stream()
            .filter(one -> one.array().equals(array.uuid()))
            .findFirst();
    return new VolumeRollback.Status(
        array.mirror().incomplete().isSet(),
        advice.map(RollbackAdvice::target),
        advice.flatMap(RollbackAdvice::undo),
        array.mirror().incomplete().isDemoted());
  }

  private void publish(String volume, String message) {
    events.publish(
        NodeEventFactory.ofSnapshot(events.now(), EventKind.ROLLED_BACK, volume, message),
        LOG,
        Level.INFO);
  }

  /** Sends the start of each phase to a client, and limits the rate of the other reports. */
  private final class Reporter implements Rollbacks.Progress {
    private final ControlServer.Listener client;
    private Rollbacks.Phase lastPhase = Rollbacks.Phase.WAITING;
    private long dueMillis = env.millis();

    Reporter(ControlServer.Listener client) {
      this.client = client;
    }

    @Override
    public void report(Rollbacks.Phase phase, long doneBytes, long totalBytes) throws IOException {
      if (phase != lastPhase || env.millis() >= dueMillis) {
        lastPhase = phase;
        dueMillis = env.millis() + PROGRESS_INTERVAL_MILLIS;
        client.progress(
            new VolumeRollback.Progress(
                VolumeRollback.Phase.valueOf(phase.name()), doneBytes, totalBytes));
      }
    }
  }
}
