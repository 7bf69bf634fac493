package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.ValueSource;

@ParameterizedClass(name = "nvme={0}")
@ValueSource(booleans = {false, true})
class ReservationFencedDiskTest {
  private static final UUID CLUSTER = new UUID(0x1234_5678_9abc_def0L, 42);

  private final List<String> writers = new ArrayList<>();
  private final SharedLun lun =
      new SharedLun(Runnable::run, Runnable::run, (host, _) -> writers.add(host));

  private final boolean nvme;

  ReservationFencedDiskTest(boolean nvme) {
    this.nvme = nvme;
    if (nvme) {
      lun.useNvme();
    }
  }

  private ReservationFencedDisk open(String host, int node, long incarnation) throws IOException {
    return ReservationFencedDisk.of(
        lun.path(host, Runnable::run), key(node, incarnation), Env.system());
  }

  private static ReservationKey key(int node, long incarnation) {
    return ReservationKey.of(CLUSTER, node, incarnation);
  }

  private static void write(BlockDevice disk) throws IOException {
    disk.write(0, ByteBuffer.allocateDirect(512));
  }

  private static void assertRefused(BlockDevice disk) {
    assertThatThrownBy(() -> write(disk))
        .isInstanceOfSatisfying(
            DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.BUSY))
        .hasMessageContaining("--fence reservations");
  }

  @Test
  void onlyNodesOfTheClusterCanWrite() throws Exception {
    ReservationFencedDisk a = open("a", 1, 5);
    ReservationFencedDisk b = open("b", 2, 6);
    KernelDisk unregisteredHost = lun.path("c", Runnable::run);
    write(unregisteredHost); // The cluster has not registered with the disk yet.
    write(a);
    write(b);

    assertRefused(unregisteredHost);
    assertThat(writers).containsExactly("c", "a", "b");
  }

  @Test
  void aFencedNodeCannotWriteWhicheverNodeMadeTheReservation() throws Exception {
    ReservationFencedDisk a = open("a", 1, 5);
    ReservationFencedDisk b = open("b", 2, 6);
    write(a);
    write(b);

    assertThat(b.fence(Map.of(1, 5L))).isEqualTo(FenceableDevice.FenceResult.DONE);

    assertRefused(a);
    write(b);
    assertThat(lun.keys()).containsOnlyKeys("b");
    a.close();
    write(b);
  }

  @Test
  void fencingAnOldIncarnationDoesNotAffectTheNewOne() throws Exception {
    ReservationFencedDisk a = open("a", 1, 5);
    write(a);
    ReservationFencedDisk b = open("b", 2, 6);
    open("a", 1, 7); // The node's process had died, and its key remained.

    b.fence(Map.of(1, 5L));

    assertThat(lun.keys()).containsEntry("a", key(1, 7).encode());
  }

  @Test
  void aLeavingNodeIsUnregisteredAndTheOthersKeepTheDisk() throws Exception {
    ReservationFencedDisk a = open("a", 1, 5);
    ReservationFencedDisk b = open("b", 2, 6);
    write(a);
    a.close();

    assertRefused(lun.path("c", Runnable::run));
    write(b);
    b.close();
    assertThat(lun.keys()).isEmpty();
    write(lun.path("c", Runnable::run));
  }

  /** The node's key is removed first, and its outstanding commands are aborted afterwards. */
  @Test
  void aNodeDoesNotCountAsFencedWhileAnotherIsStillPreemptingIt() throws Exception {
    var commands = new AtomicInteger();
    var finishPreemption = new AtomicReference<Runnable>(() -> {});
    var busy =
        new SharedLun(
            command -> {
              if (commands.incrementAndGet() == 20) {
                finishPreemption.get().run();
              }
              command.run();
            },
            Runnable::run,
            (_, _) -> {});
    var a = ReservationFencedDisk.of(busy.path("a", Runnable::run), key(1, 5), Env.system());
    var reservations = new DiskReservations("b", busy.path("b", Runnable::run));
    ReservationKey other = key(2, 6);
    reservations.register(other.busy(true));
    var preemptionFinished = new AtomicBoolean();
    commands.set(0);
    finishPreemption.set(() -> {
      preemptionFinished.set(true);
      try {
        reservations.replaceKey(other.busy(true).encode(), other.encode());
      } catch (DeviceException e) {
        throw new AssertionError(e);
      }
    });

    assertThat(a.fence(Map.of(3, 4L))).isEqualTo(FenceableDevice.FenceResult.DONE);

    assertThat(preemptionFinished).isTrue();
  }

  /** The node may have been suspended, and may resume after all other nodes have left. */
  @Test
  void aFencedNodeCannotWriteAfterAllOthersHaveLeft() throws Exception {
    ReservationFencedDisk a = open("a", 1, 5);
    ReservationFencedDisk b = open("b", 2, 6);
    ReservationFencedDisk c = open("c", 3, 7);
    write(a);
    write(b);
    b.fence(Map.of(1, 5L));
    c.fence(Map.of(1, 5L));
    b.close();
    c.close();
    assertThat(lun.keys()).containsOnlyKeys("c");
    assertRefused(a);

    ReservationFencedDisk d = open("d", 4, 8);
    d.fence(Map.of(1, 7L, 2, 7L, 3, 7L));
    write(d);
    d.close();

    assertThat(lun.keys()).containsOnlyKeys("d");
    assertRefused(a);
  }

  @Test
  void aDeadNodeIsFencedBeforeTheNextRequest() throws Exception {
    ReservationFencedDisk a = open("a", 1, 5);
    ReservationFencedDisk b = open("b", 2, 6);
    write(a);
    write(b);

    b.fenceBeforeNextRequest(Map.of(1, 5L));
    b.read(0, ByteBuffer.allocateDirect(512));

    assertRefused(a);
  }

  @Test
  void aNodeWithoutItsRegistrationCannotFenceAndSaysWhatToDo() throws Exception {
    ReservationFencedDisk b = open("b", 2, 6);
    write(b);
    lun.clear();

    assertThatThrownBy(() -> b.fence(Map.of(1, 5L))).hasMessageContaining("mirrorctl eject");
    assertThat(lun.keys()).isEmpty();
  }

  @Test
  void aDiskOfAnotherClusterIsRefused() throws Exception {
    write(open("a", 1, 5));
    var other = ReservationKey.of(new UUID(7, 7), 1, 5);

    assertThatThrownBy(
            () -> ReservationFencedDisk.of(lun.path("b", Runnable::run), other, Env.system()))
        .hasMessageContaining("another cluster")
        .hasMessageContaining("0x");
    assertThat(lun.keys()).containsOnlyKeys("a");
  }

  @Test
  void aDiskThatCannotFenceIsRefusedWithAnAlternative(@TempDir Path directory) throws Exception {
    Path file = Files.write(directory.resolve("disk"), new byte[4096]);

    assertThatThrownBy(() -> ReservationFencedDisk.open(file, key(1, 1), Env.system()))
        .hasMessageContaining("a regular file")
        .hasMessageContaining("--fence exec:CMD");
  }

  @Test
  void aReservationOfAnotherTypeIsNotAccepted() throws Exception {
    open("a", 1, 5);
    ReservationFencedDisk b = open("b", 2, 6);
    lun.reserveForRegistrantsOnly("a");

    assertThatThrownBy(() -> write(b)).hasMessageContaining("has reserved it");
    assertThat(writers).isEmpty();
  }

  @Test
  void aClonedHostIsRefusedAndItsTwinCanStillBeFenced() throws Exception {
    ReservationFencedDisk a = open("a", 1, 5);
    ReservationFencedDisk c = open("c", 3, 6);
    write(a);

    assertThatThrownBy(() -> open("a", 2, 7))
        .hasMessageContainingAll("of node 1", "clone", nvme ? "/etc/nvme/hostid" : "initiatorname");

    assertThat(lun.keys()).containsEntry("a", key(1, 5).encode());
    c.fence(Map.of(1, 5L));
    assertRefused(a);
  }

  @Test
  void aFenceThatLosesItsPathAtAnyCommandFinishesBeforeTheNextWrite() throws Exception {
    int[][] results =
        nvme
            ? new int[][] {{0x10000, 0x370}, {0x371, 0x371}, {0x4302, 0x4302}, {-11, -11}, {-4, -4}}
            : new int[][] {{0x10000, 0x01}, {0xe0000, 0x0e}, {0xf0000, 0x0f}};
    for (int[] result : results) {
      for (int after = 0; after < 5; after++) {
        fenceDuring(new SharedLun.Outage(after, false, result[0], result[1]));
        fenceDuring(new SharedLun.Outage(after, true, result[0], result[1]));
      }
    }
  }

  private void fenceDuring(SharedLun.Outage outage) throws IOException {
    lun.clear();
    ReservationFencedDisk a = open("a", 1, 5);
    ReservationFencedDisk b = open("b", 2, 6);
    write(a);
    lun.losePath("b", outage);

    assertThat(b.fence(Map.of(1, 5L)))
        .as("%s", outage)
        .isEqualTo(FenceableDevice.FenceResult.BEFORE_USE);
    assertThatThrownBy(() -> write(b))
        .isInstanceOfSatisfying(
            DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.GONE));

    lun.restorePath("b");
    write(b);
    assertRefused(a);
    assertThat(lun.keys())
        .as("%s", outage)
        .isEqualTo(Map.of("b", key(2, 6).withGuardsFlag().encode()));
  }

  @Test
  void keysDistinguishIncarnations() {
    ReservationKey key = key(1024, 0xffff_ffffL);

    assertThat(key.isSameCluster(key.encode())).isTrue();
    assertThat(key.decodePeerKey(key.busy(true).withGuardsFlag().encode()))
        .isEqualTo(key.busy(true).withGuardsFlag());
    assertThat(key.isSameCluster(ReservationKey.of(new UUID(7, 7), 1024, 1).encode())).isFalse();
    assertThat(key.isSameCluster(0)).isFalse();
    assertThat(key.matchesVictim(Map.of(1024, 0xffff_ffffL))).isTrue();
    assertThat(key.matchesVictim(Map.of(1024, 0xffff_fffeL, 1, 0xffff_ffffL))).isFalse();
  }
}
