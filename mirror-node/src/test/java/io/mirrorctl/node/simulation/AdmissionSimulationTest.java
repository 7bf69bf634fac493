package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.volume.restore.VolumeCopies;
import io.mirrorctl.volume.state.VolumeRequest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that pools of 40 MiB admit only what leaves every volume completely writable. */
@Tag("slow")
@SimulatesNodes
class AdmissionSimulationTest {
  private static final int MIB = 1 << 20;
  private static final long CAPACITY = 40L * MIB;

  private SimulatedVolumes world;

  /** Creates the volume {@code v} with 8 MiB of data, and its snapshot {@code s}. */
  private void start(SimulatedVolumes created) throws IOException {
    world = created;
    world.pools().forEach(pool -> pool.setCapacity(CAPACITY));
    assertThat(succeeds(creating("v", 8))).isTrue();
    world.awaitInSync("v");
    write("v", 8);
    assertThat(succeeds(taking("s"))).isTrue();
  }

  private void start() throws IOException {
    start(SimulatedVolumes.singleHost(Seeds.first(), 2));
  }

  private static VolumeRequest request(String name, long mib) {
    return new VolumeRequest(name, mib * MIB, 2, 0, List.of(), false);
  }

  private static SimulatedVolumes.Command<?> creating(String name, long mib) {
    return node -> node.volumes().create(request(name, mib), false);
  }

  private static SimulatedVolumes.Command<?> taking(String name) {
    return node -> node.volumes().snapshots().create("v", name, false);
  }

  private static SimulatedVolumes.Command<?> cloning() {
    return node ->
        node.volumes()
            .copies()
            .cloneSnapshot(
                request("c", 8), new VolumeCopies.Source("v", "s", "h1"), (_, _) -> {}, false);
  }

  private boolean succeeds(SimulatedVolumes.Command<?> command) {
    return succeeds(world.submit(world.anyNode(), command));
  }

  private boolean succeeds(CompletableFuture<?> result) {
    world.await("the command has ended", result::isDone);
    if (result.isCompletedExceptionally()) {
      assertThat(result.exceptionNow()).isInstanceOf(IOException.class);
    }
    return !result.isCompletedExceptionally();
  }

  private void write(String name, int mib) throws IOException {
    byte[] data = new byte[MIB];
    Arrays.fill(data, (byte) (1 + world.nextValue() % 255));
    world.execute(node -> {
      for (long i = 0; i < mib; i++) {
        node.running(name).orElseThrow().clientDevice().write(i * MIB, ByteBuffer.wrap(data));
      }
    });
  }

  private void occupy(long mib) {
    world.pools().forEach(pool -> pool.setForeignBytes(mib * MIB));
  }

  /** Restarts the pools, which then finish no measurement. */
  private void forgetMeasurements() {
    world
        .pools()
        .forEach(pool -> {
          pool.images().restart();
          pool.setMapsFiles(false);
        });
  }

  private void assertMembersCanBeOverwritten() {
    world.run(Duration.ofSeconds(5));
    for (SimulatedPool pool : world.pools()) {
      pool.disk().files().values().forEach(file -> file.poke(0, file.peek(0, (int) file.size())));
      assertThat(pool.usedBytes())
          .as("the use after a complete overwrite")
          .isLessThan(CAPACITY * 95 / 100);
    }
  }

  @Test
  void snapshotsAreAdmittedUntilTheirChangesNoLongerFit() throws IOException {
    start();
    occupy(10);
    int taken = 0;
    do {
      write("v", 2);
    } while (succeeds(taking("s" + taken)) && ++taken < 8);

    assertMembersCanBeOverwritten();
    assertThat(taken).as("the snapshots that fit").isEqualTo(4);
    assertThat(world.pools().getFirst().images().list()).hasSize(5);
    assertThatThrownBy(
            () -> world.execute(node -> node.volumes().snapshots().create("v", "t", true)))
        .isInstanceOf(ArrayException.class);
  }

  @Test
  void sharedBlocksHideNoForeignFiles() throws IOException {
    start();
    assertThat(succeeds(cloning())).isTrue();
    occupy(8);
    boolean isCreated = succeeds(creating("w", 6));
    assertMembersCanBeOverwritten();
    assertThat(isCreated).isFalse();
  }

  @Test
  void aCloneFreesThePromiseOfItsDeletedSnapshot() throws IOException {
    start();
    assertThat(succeeds(cloning())).isTrue();
    world.execute(node -> node.volumes().snapshots().delete("v", "s", false));
    assertThat(succeeds(creating("w", 13))).as("a volume in the freed space").isTrue();
    assertMembersCanBeOverwritten();
  }

  @Test
  void aRestartedPoolWaitsForItsMeasurement() throws IOException {
    start();
    write("v", 8);
    for (int mib : List.of(24, 15)) {
      forgetMeasurements();
      CompletableFuture<?> result = world.submit(world.anyNode(), creating("w" + mib, mib));
      world.run(Duration.ofSeconds(5));
      assertThat(result).as("a command before the measurement").isNotDone();
      world.pools().forEach(pool -> pool.setMapsFiles(true));
      assertThat(succeeds(result)).isEqualTo(mib == 15);
    }
    assertMembersCanBeOverwritten();
  }

  @Test
  void anImageIsNotAdmittedWithAnEarlierMeasurement() throws IOException {
    start();
    occupy(15);
    write("v", 8);
    world.run(Duration.ofSeconds(5));
    world.pools().forEach(pool -> pool.setMapsFiles(false));
    CompletableFuture<?> result = world.submit(world.anyNode(), taking("t"));
    world.run(Duration.ofSeconds(5));
    world.pools().forEach(pool -> pool.setMapsFiles(true));
    assertMembersCanBeOverwritten();
    assertThat(succeeds(result)).isFalse();
  }

  @ParameterizedTest
  @ValueSource(strings = {"after prepare", "before finish"})
  void aSnapshotAndAVolumeOfTwoNodesDoNotGetTheSameSpace(String step) throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 2));
    write("v", 8);
    List<CompletableFuture<?>> creates = new ArrayList<>();
    world.setStepListener(reached -> {
      if (reached.what().equals(step) && creates.isEmpty()) {
        creates.add(world.submit(world.node(2), creating("w", 14)));
        reached.node().sleep(Duration.ofSeconds(3));
      }
    });
    boolean isTaken = succeeds(world.submit(world.node(1), taking("t")));
    assertThat(succeeds(creates.getFirst())).isNotEqualTo(isTaken);
    assertMembersCanBeOverwritten();
  }
}
