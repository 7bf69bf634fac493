package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.State;
import io.mirrorctl.volume.state.VolumeReport;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.stream.Stream;

/** An operator who starts random commands without waiting for them, and checks their results. */
final class RandomOperator {
  private static final List<String> SNAPSHOTS = List.of("x", "y");
  private static final List<String> UNPROVEN_STARTS =
      List.of("failed while joining", "no running node can confirm");

  private record Started(SimulatedNodeProcess node, Future<?> result) {}

  private final SimulatedVolumes world;
  private final SplittableRandom random;
  private final List<Started> commands = new ArrayList<>();

  /** The largest size that a command has confirmed for each array. */
  private final Map<UUID, Long> sizes = new HashMap<>();

  RandomOperator(SimulatedVolumes world) {
    this.world = world;
    this.random = world.simulation().random();
  }

  void act(SimulatedNodeProcess node, String name) {
    SimulatedVolumes.Command<?> command =
        node.volumes().records().stream()
            .filter(one -> one.name().equals(name) && one.state() != State.DELETED)
            .findFirst()
            .<SimulatedVolumes.Command<?>>map(this::commandFor)
            .orElseGet(() -> world.creating(name));
    commands.add(new Started(node, world.submit(node, command)));
  }

  private SimulatedVolumes.Command<?> commandFor(VolumeRecord volume) {
    String name = volume.name();
    String snapshot = SNAPSHOTS.get(random.nextInt(SNAPSHOTS.size()));
    return switch (random.nextInt(10)) {
      case 0 -> world.creating(name);
      case 1, 2 -> world.deletingIfUnused(name);
      case 3 -> node -> grow(node, volume);
      case 4 -> node -> node.execute(new VolumeChange.Drain(anyPool(), random.nextInt(3) > 0));
      case 5, 6 -> node -> node.volumes().replaceMember(name, anyPool(), Optional.empty(), false);
      case 7 -> node -> node.volumes().snapshots().delete(name, snapshot, false);
      default -> node -> takeSnapshot(node, volume, snapshot);
    };
  }

  private String anyPool() {
    return world.pools().get(random.nextInt(world.pools().size())).label();
  }

  private long grow(SimulatedNodeProcess node, VolumeRecord volume) throws IOException {
    long size =
        node.volumes().grow(volume.name(), volume.sizeBytes() + SimulatedVolumes.SIZE / 4, false);
    return sizes.merge(volume.uuid(), size, Math::max);
  }

  private SnapshotId takeSnapshot(SimulatedNodeProcess node, VolumeRecord volume, String name)
      throws IOException, InterruptedException {
    Map<Long, Long> acknowledged = world.acknowledgedValues(volume.uuid());
    SnapshotId id = node.volumes().snapshots().create(volume.name(), name, false).record().id();
    List<ByteBuffer> images =
        world.pools().stream()
            .flatMap(pool -> Stream.ofNullable(pool.disk().images().get(id)))
            .map(files ->
                ByteBuffer.wrap(files.image().peek(0, Math.toIntExact(files.image().size()))))
            .distinct()
            .toList();
    assertThat(images).as("different images of one snapshot").hasSizeLessThan(2);
    if (!images.isEmpty() && !world.isReleased(volume.uuid())) {
      acknowledged.forEach((offset, value) ->
          assertThat(images.getFirst().getLong(Math.toIntExact(offset)))
              .as("a write before the snapshot")
              .isGreaterThanOrEqualTo(value));
    }
    return id;
  }

  void awaitCommands() {
    world.await(
        "all commands have ended",
        () ->
            commands.stream()
                .allMatch(one -> one.result().isDone() || one.node().process().isKilled()));
  }

  void cancelDrains() throws IOException {
    for (SimulatedPool pool : world.pools()) {
      world.execute(node -> node.volumes().setDrained(pool.label(), false));
    }
  }

  /**
   * From now on, resolves the exceptions of the manual that random faults can cause: a moved file
   * differs in uncertain sectors, or a degraded start is refused because a join was interrupted or
   * the last running node died during a change of members.
   *
   * @param restoreDisk brings back the disk for which a start waits
   */
  void resolveExceptions(Runnable restoreDisk) {
    for (SimulatedNodeProcess node : world.liveNodes()) {
      var _ =
          world.submit(
              node,
              _ -> {
                for (VolumeReport.StrayFile stray : node.volumes().report().strayFiles()) {
                  if (stray.reason().contains("uncertain sectors")) {
                    node.core()
                        .arrays()
                        .find(stray.file().fileName().volume())
                        .mirror()
                        .damage()
                        .acknowledge();
                  }
                }
                if (node.core().arrays().table().stream()
                    .map(entry -> entry.state().failure().toString())
                    .anyMatch(why -> UNPROVEN_STARTS.stream().anyMatch(why::contains))) {
                  restoreDisk.run();
                }
                return true;
              });
    }
    world.simulation().after(Duration.ofSeconds(10), () -> resolveExceptions(restoreDisk));
  }

  void checkSize(String name) {
    ArrayStatus status = world.status(name).orElseThrow();
    assertThat(status.sizeSectors() * 512)
        .as("the size of %s", name)
        .isGreaterThanOrEqualTo(sizes.getOrDefault(status.uuid(), 0L));
  }

  void deleteSnapshots() throws IOException {
    for (SnapshotInfo one :
        world.call(world.anyNode(), node -> node.volumes().snapshots().refresh())) {
      if (one.record().state() == SnapshotRecord.State.READY) {
        // A pool can return with an interrupted snapshot whose name has been used again.
        String uuid = one.record().uuid().toString();
        world.execute(
            node -> node.volumes().snapshots().delete(one.record().volume(), uuid, false));
      }
    }
  }
}
