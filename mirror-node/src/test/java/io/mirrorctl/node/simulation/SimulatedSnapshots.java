package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.PoolImage;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord.State;
import io.mirrorctl.volume.state.VolumeRequest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/** The operator of a simulated volume {@code v} who takes snapshots while two nodes write to it. */
final class SimulatedSnapshots {
  private static final int BLOCK = 4096;

  /** The steps at which writes can do the most harm. */
  private static final Set<String> CRITICAL_STEPS = Set.of("after prepare", "before activate");

  private final SimulatedVolumes world;
  private final UUID array;
  private final SimulatedDependentWrites writes;

  /** The operations that were acknowledged before the command, by the name of the snapshot. */
  private final Map<String, List<Long>> required = new HashMap<>();

  private Consumer<SimulatedVolumes.Step> stepListener = _ -> {};

  /** Creates the volume in the first two pools. */
  SimulatedSnapshots(SimulatedVolumes world) throws IOException {
    this.world = world;
    List<String> pools = world.pools().stream().limit(2).map(SimulatedPool::label).toList();
    var request = new VolumeRequest("v", SimulatedDependentWrites.VOLUME_BYTES, 2, 0, pools, false);
    array =
        world.call(world.anyNode(), node -> node.volumes().create(request, false)).record().uuid();
    world.awaitInSync("v");
    writes = new SimulatedDependentWrites(world, "v");
    writes.awaitBurst();
    world.setStepListener(step -> {
      if (CRITICAL_STEPS.contains(step.what())) {
        writes.burst();
      }
      stepListener.accept(step);
    });
  }

  UUID array() {
    return array;
  }

  SimulatedDependentWrites writes() {
    return writes;
  }

  void setStepListener(Consumer<SimulatedVolumes.Step> listener) {
    stepListener = listener;
  }

  /** Runs an action at the next step of a kind, on the thread that has reached the step. */
  void once(String what, Consumer<SimulatedVolumes.Step> action) {
    stepListener =
        step -> {
          if (step.what().equals(what)) {
            stepListener = _ -> {};
            action.accept(step);
          }
        };
  }

  SimulatedVolumes.Command<SnapshotInfo> taking(String name) {
    return node -> {
      required.put(name, writes.acknowledged());
      return node.volumes().snapshots().create("v", name, false);
    };
  }

  CompletableFuture<SnapshotInfo> start(String name) {
    return world.submit(world.nodeRunning("v"), taking(name));
  }

  /** Runs the command to its end, whether or not it succeeds. */
  CompletableFuture<SnapshotInfo> attempt(String name) {
    CompletableFuture<SnapshotInfo> result = start(name);
    world.await("the snapshot has ended", result::isDone);
    return result;
  }

  /** Takes a snapshot, and checks its images. */
  SnapshotInfo take(String name) throws IOException {
    SnapshotInfo taken = world.call(world.nodeRunning("v"), taking(name));
    assertThat(taken.record().state()).isEqualTo(State.READY);
    checkImages();
    return taken;
  }

  void delete(String name) throws IOException {
    world.execute(node -> node.volumes().snapshots().delete("v", name, false));
  }

  List<SnapshotInfo> list() throws IOException {
    return world.call(world.anyNode(), node -> node.volumes().snapshots().refresh());
  }

  /** Returns the images of all pools, including temporary ones. */
  List<PoolImage> images() {
    return world.pools().stream().flatMap(pool -> pool.images().list().stream()).toList();
  }

  /** Waits until every snapshot is ready, and the pools hold nothing else. */
  List<SnapshotInfo> awaitSettled() throws IOException {
    world.run(Duration.ofSeconds(1)); // A node that has just started lists nothing.
    world.await(
        "no snapshot is unfinished",
        () ->
            images().stream().noneMatch(PoolImage::temporary)
                && world.nodes().stream()
                    .filter(SimulatedNodeProcess::isMember)
                    .allMatch(node ->
                        node.volumes().snapshots().list().stream()
                            .allMatch(one -> one.record().state() == State.READY)));
    List<SnapshotInfo> all = list();
    assertThat(all.stream().flatMap(one -> one.presentCopies().stream())).hasSameSizeAs(images());
    checkImages();
    return all;
  }

  /** Checks that all finished images are consistent, match their manifests, and are identical. */
  void checkImages() throws IOException {
    Map<SnapshotId, List<ByteBuffer>> first = new HashMap<>();
    for (SimulatedPool pool : world.pools()) {
      for (var entry : pool.disk().images().entrySet()) {
        SimulatedPoolFile image = entry.getValue().image();
        writes.check(image, required.get(entry.getKey().name()));
        Manifest manifest = Manifest.read(entry.getValue().manifest().local());
        List<ByteBuffer> blocks = new ArrayList<>();
        for (long offset : SimulatedDependentWrites.offsets()) {
          blocks.add(ByteBuffer.wrap(image.peek(offset, BLOCK)));
          assertThat(manifest.checksums(offset, BLOCK).get(offset / BLOCK))
              .as("the checksum in the manifest")
              .isEqualTo(
                  BlockChecksums.of(ChecksumKind.COMBINED, offset, blocks.getLast().duplicate())
                      .get(offset / BLOCK));
        }
        assertThat(blocks.equals(first.computeIfAbsent(entry.getKey(), _ -> blocks)))
            .as("the copies are identical")
            .isTrue();
      }
    }
  }
}
