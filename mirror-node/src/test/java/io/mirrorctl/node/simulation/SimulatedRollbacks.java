package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.SimulatedVolumes.BLOCK;
import static io.mirrorctl.node.simulation.SimulatedVolumes.DATA_OFFSET;
import static io.mirrorctl.node.simulation.SimulatedVolumes.SIZE;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeRollback;
import io.mirrorctl.node.daemon.VolumeRollback.Phase;
import io.mirrorctl.node.daemon.VolumeRollback.Result;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.events.EventFeed;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * The operator and the clients of a simulated volume {@code v}. It has the snapshot {@link #TARGET}
 * with the data {@link Content#OLD}, and has since been changed to {@link Content#NEW}.
 */
final class SimulatedRollbacks {
  static final String TARGET = "v@old";

  /** A block whose data differs between the two states. */
  static final int CHANGED_BLOCK = 20;

  /** The changes are scattered, and more than a rollback has in flight. */
  static final int CHANGED_BLOCKS = 12;

  private static final String WRITE_STEP = "before a write at ";

  /** What a client can find. */
  enum Content {
    OLD,
    NEW,
    MIXTURE,
    REFUSAL
  }

  /** An action at the start of a phase, on the command's thread. */
  @FunctionalInterface
  interface PhaseListener {
    void onPhase(Phase phase) throws IOException;
  }

  private final SimulatedVolumes world;
  private UUID array;
  private PhaseListener phases = _ -> {};

  SimulatedRollbacks(SimulatedVolumes world) throws IOException {
    this.world = world;
    world.setReplaceAfter(Optional.empty());
    createVolume();
    write(Content.OLD);
    world.execute(node -> node.volumes().snapshots().create("v", "old", false));
    write(Content.NEW);
    world.setCountsFileWrites(true);
  }

  void createVolume() throws IOException {
    array = world.call(world.anyNode(), world.creating("v")).record().uuid();
    world.awaitInSync("v");
  }

  UUID array() {
    return array;
  }

  /** Returns the data of a state. Each state has a hole where the other one has data. */
  static byte[] image(Content content) {
    ByteBuffer data = ByteBuffer.allocate((int) SIZE).putLong(BLOCK, -1);
    for (int change = 0; change < CHANGED_BLOCKS; change++) {
      data.putLong(
          2 * change * BLOCK,
          change == (content == Content.OLD ? 1 : 2)
              ? 0
              : (content == Content.OLD ? 100 : 200) + change);
    }
    return data.array();
  }

  static byte[] block(Content content, int block) {
    return Arrays.copyOfRange(image(content), block * BLOCK, (block + 1) * BLOCK);
  }

  void write(Content content) throws IOException {
    world.execute(node -> {
      BlockDevice device = node.core().arrays().find("v").clientDevice();
      if (content == Content.OLD) {
        device.write(BLOCK, ByteBuffer.wrap(block(content, 1)));
      }
      for (int block = 0; block < 2 * CHANGED_BLOCKS; block += 2) {
        ByteBuffer data = ByteBuffer.wrap(block(content, block));
        if (data.getLong(0) == 0) {
          device.discard((long) block * BLOCK, BLOCK, WriteOption.NONE);
        } else {
          device.write((long) block * BLOCK, data);
        }
      }
      device.flush();
    });
  }

  List<SimulatedPoolFile> members() {
    return world.pools().stream().flatMap(pool -> pool.disk().files().values().stream()).toList();
  }

  List<String> snapshots() throws IOException {
    return world.call(world.anyNode(), node -> node.volumes().snapshots().refresh()).stream()
        .map(one -> one.record().label())
        .toList();
  }

  // Commands.

  void setPhaseListener(PhaseListener listener) {
    phases = listener;
  }

  /** Returns the command that executes a request as the control socket does. */
  SimulatedVolumes.Command<Object> sending(VolumeRollback<?> request) {
    var client =
        new ControlServer.Listener() {
          private final Set<Phase> seen = EnumSet.noneOf(Phase.class);

          @Override
          public void progress(Object value) throws IOException {
            if (value instanceof VolumeRollback.Progress progress
                && (seen.add(progress.phase()) || progress.doneBytes() > 0)) {
              phases.onPhase(progress.phase());
            }
          }

          @Override
          public void heartbeat() {}
        };
    return node ->
        node.core()
            .volumes()
            .rollbackCommands(node.process().name(), new EventFeed(node.env().wallClock()))
            .execute(request, client);
  }

  CompletableFuture<Result> start(SimulatedNodeProcess node, String snapshot, boolean noUndo) {
    return world
        .submit(node, sending(new VolumeRollback.Run(SnapshotName.parse(snapshot), noUndo)))
        .thenApply(Result.class::cast);
  }

  /** Runs a rollback to its end, whether or not it succeeds. */
  CompletableFuture<Result> attempt(String snapshot, boolean noUndo) {
    CompletableFuture<Result> result = start(world.nodeRunning("v"), snapshot, noUndo);
    world.await("the rollback has ended", result::isDone);
    return result;
  }

  /** Rolls the volume back, and checks the result. */
  @CanIgnoreReturnValue
  Result rollBack(String snapshot, boolean noUndo, Content expected) throws IOException {
    Result result = Await.join(attempt(snapshot, noUndo));
    assertContent(expected);
    return result;
  }

  VolumeRollback.Status state() throws IOException {
    return (VolumeRollback.Status)
        world.call(world.nodeRunning("v"), sending(new VolumeRollback.State("v")));
  }

  /** Runs an action once, when some changes have been written, but not {@link #CHANGED_BLOCK}. */
  void onceWhileWriting(Consumer<SimulatedVolumes.Step> action) {
    world.setStepListener(step -> {
      if (step.what().equals(WRITE_STEP + (DATA_OFFSET + (long) CHANGED_BLOCK * BLOCK))) {
        world.setStepListener(_ -> {});
        action.accept(step);
      }
    });
  }

  /** Starts a rollback, and kills its node while the members hold a mixture. */
  void crashWhileWriting() {
    SimulatedNodeProcess node = world.nodeRunning("v");
    onceWhileWriting(_ -> node.process().kill());
    var _ = start(node, TARGET, false);
    world.await("the rollback writes", node.process()::isKilled);
  }

  // Checks.

  private static Content classify(byte[] data) {
    return Stream.of(Content.OLD, Content.NEW)
        .filter(state -> Arrays.equals(data, Arrays.copyOf(image(state), data.length)))
        .findFirst()
        .orElse(Content.MIXTURE);
  }

  /** Connects to a node as a new client, and reads the whole volume. */
  CompletableFuture<Content> read(SimulatedNodeProcess server) {
    return world
        .submit(
            server,
            node -> {
              RunningArray volume = node.core().arrays().find("v");
              try (var _ = node.core().volumes().holdOpen(volume)) {
                ByteBuffer data =
                    ByteBuffer.allocate(Math.toIntExact(volume.clientDevice().sizeBytes()));
                ClientWrites.read(volume.clientDevice(), 0, data);
                return classify(data.array());
              }
            })
        .exceptionally(_ -> Content.REFUSAL);
  }

  /** Lets time pass while clients try all nodes, and fails the run if one reads a mixture. */
  void runWithClients(int seconds) {
    for (int second = 0; second < seconds; second++) {
      for (SimulatedNodeProcess node : world.liveNodes()) {
        var _ =
            read(node)
                .thenAccept(found -> {
                  if (found == Content.MIXTURE) {
                    world.simulation().fail(new AssertionError("a client has read a mixture"));
                  }
                });
      }
      world.run(Duration.ofSeconds(1));
    }
  }

  /** Returns what the clients of all nodes find. If that is data, every member must have it. */
  Content observe() {
    List<CompletableFuture<Content>> reads = world.liveNodes().stream().map(this::read).toList();
    world.await("the clients have read", () -> reads.stream().allMatch(CompletableFuture::isDone));
    List<Content> found = reads.stream().map(CompletableFuture::join).distinct().toList();
    assertThat(found).as("a client has read a mixture").doesNotContain(Content.MIXTURE);
    assertThat(found).as("what the nodes serve").hasSize(1);
    if (found.getFirst() != Content.REFUSAL) {
      assertMembersHold(found.getFirst());
    }
    return found.getFirst();
  }

  void assertMembersHold(Content expected) {
    assertThat(members())
        .extracting(file -> classify(file.peek(DATA_OFFSET, (int) SIZE)))
        .as("a member holds a mixture")
        .containsOnly(expected);
  }

  void assertContent(Content expected) {
    assertThat(observe()).as("the content of the volume").isEqualTo(expected);
  }
}
