package io.mirrorctl.core.pool;

import static io.mirrorctl.core.pool.ImageRig.MIB;
import static io.mirrorctl.core.pool.ImageRig.MONDAY;
import static io.mirrorctl.core.pool.ImageRig.TIME;
import static io.mirrorctl.core.pool.ImageRig.TUESDAY;
import static io.mirrorctl.core.pool.ImageRig.assertHolds;
import static io.mirrorctl.core.pool.ImageRig.random;
import static io.mirrorctl.core.pool.ImageRig.startRequest;
import static io.mirrorctl.core.pool.ImageRig.write;
import static io.mirrorctl.core.pool.PoolContract.assertRefused;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests that a running snapshot preserves a member's data, and never harms its requests. */
@ExtendWith(SuppressLogging.class)
class ImageSlotTest {
  /** The size of the volume, whose last piece is shared with the checksum area. */
  private static final int SIZE = 6 * MIB + 8192;

  private static final VolumeLayout LAYOUT = new VolumeLayout(SIZE, 1);
  private static final byte[] OLD = random(1, SIZE);
  private static final byte[] NEW = random(2, 4096);

  private final SimDisk disk = new SimDisk("a", LAYOUT.fileBytes());
  private final MemoryImage snapshot = new MemoryImage(disk, SIZE);
  private final PreservingDevice member = snapshot.member;
  private final ImageSlot slot = snapshot.slot;

  @BeforeEach
  void fill() throws IOException {
    ImageRig.format(LAYOUT, List.of(disk));
    write(disk, MIB, OLD);
  }

  @AfterEach
  void end() throws IOException {
    snapshot.startThread();
    member.close();
  }

  private void assertPreservedDespite(ImageRig.Request change) throws Exception {
    snapshot.activate();
    Future<Void> request = startRequest(change);
    var _ = snapshot.awaitDigest();
    request.get();

    assertHolds(snapshot.image(), OLD);
    assertThat(snapshot.image().unflushedSectors()).isZero();
    assertThat(disk.peek(MIB, SIZE)).isNotEqualTo(OLD);
  }

  @Test
  void aWriteWaitsOnlyForItsOwnPieces() throws Exception {
    assertPreservedDespite(() -> write(member, 5 * MIB - 512, NEW));

    assertThat(snapshot.clones).startsWith(3L * MIB, 4L * MIB).hasSize(7);
  }

  @Test
  void aLargeCloneEndsBeforeAPieceThatMayHaveChanged() throws Exception {
    snapshot.quickBytes = 3 * MIB + 4096;
    snapshot.activate();
    Future<Void> request = startRequest(() -> write(member, 3 * MIB, NEW));
    snapshot.beforeClone =
        () -> {
          if (!snapshot.clones.isEmpty()) {
            var _ = ImageRig.await(request::isDone, done -> done);
          }
        };
    var _ = snapshot.awaitDigest();

    assertHolds(snapshot.image(), OLD);
    assertThat(snapshot.clones).containsExactly(2L * MIB, 0L, 5L * MIB, 6L * MIB);
  }

  @Test
  void aDiscardWaits() throws Exception {
    assertPreservedDespite(() -> member.discard(3 * MIB, SIZE - 2 * MIB, WriteOption.NONE));
  }

  @Test
  void zeroingWaits() throws Exception {
    assertPreservedDespite(() -> member.writeZeroes(SIZE + MIB - 512, 512, WriteOption.NONE));
  }

  @Test
  void aLongRequestDoesNotDelayAShortOne() throws Exception {
    snapshot.activate();
    Future<Void> discard = startRequest(() -> member.discard(MIB, 5 * MIB, WriteOption.NONE));
    Future<Void> write = startRequest(() -> write(member, 6 * MIB, NEW));
    var _ = snapshot.awaitDigest();
    discard.get();
    write.get();

    assertThat(snapshot.clones).startsWith(0L, 5L * MIB);
  }

  @Test
  void piecesThatRequestsNeedCountAsProgress() throws Exception {
    List<Long> reported = new CopyOnWriteArrayList<>();
    snapshot.beforeClone = () -> reported.add(slot.progress(MONDAY).doneBytes());

    assertPreservedDespite(() -> member.discard(3 * MIB, 3 * MIB, WriteOption.NONE));

    assertThat(reported).startsWith(0L, (long) MIB, 2L * MIB);
  }

  @Test
  void writesBeforeTheActivationAreIncludedAndHolesAreSkipped() throws Exception {
    snapshot.prepare(MONDAY);
    member.discard(MIB, SIZE, WriteOption.NONE);
    write(member, 4 * MIB + 4096, NEW);
    byte[] expected = disk.peek(MIB, SIZE);

    snapshot.activate();
    var _ = snapshot.awaitDigest();

    assertHolds(snapshot.image(), expected);
    assertThat(snapshot.clones).startsWith(3L * MIB).isSubsetOf(3L * MIB, 6L * MIB);
  }

  @Test
  void aCloningErrorAbandonsTheSnapshotBeforeTheWriteProceeds() throws Exception {
    snapshot.beforeClone =
        () -> {
          throw new DeviceException(IoFailure.MEDIUM, "injected");
        };
    snapshot.activate();
    Future<Void> request = startRequest(() -> write(member, 2 * MIB, NEW));
    snapshot.startThread();
    request.get();

    assertRefused(Reason.FAILED, () -> slot.keep(MONDAY));
    assertThat(disk.peek(2 * MIB, 4096)).isEqualTo(NEW);
    snapshot.awaitDiscarded();
  }

  @Test
  void aWriteWaitsForAHungCloneOnlyFiveSeconds() throws Exception {
    var cloning = new CompletableFuture<Void>();
    var resume = new CompletableFuture<Void>();
    snapshot.beforeClone =
        () -> {
          cloning.complete(null);
          resume.join();
        };
    snapshot.activate();
    Future<Void> request = startRequest(() -> write(member, 2 * MIB, NEW));
    snapshot.startThread();
    cloning.get();
    assertThat(request).isNotDone();

    snapshot.nanos.addAndGet(5_000_000_000L);
    request.get();

    assertRefused(Reason.FAILED, () -> slot.progress(MONDAY));
    resume.complete(null);
    snapshot.awaitDiscarded();
  }

  @Test
  void aFullPoolCostsTheImageAndNotTheWriteOfAnyMember() throws Exception {
    var other = new SimDisk("other", MIB);
    other.setHook(_ -> {
      if (!snapshot.discarded) {
        throw new DeviceException(IoFailure.NO_SPACE, "injected");
      }
    });
    snapshot.activate();
    var _ = snapshot.awaitDigest();

    write(new PreservingDevice(other, slot), 0, NEW);

    assertThat(other.peek(0, 4096)).isEqualTo(NEW);
    assertRefused(Reason.NO_SPACE, () -> slot.keep(MONDAY));
  }

  @Test
  void closingTheMemberAbandonsTheSnapshotWithoutWaiting() throws Exception {
    snapshot.activate();

    member.close();

    assertRefused(Reason.FAILED, () -> slot.progress(MONDAY));
    snapshot.awaitDiscarded();
  }

  @Test
  void anActivationFromAnotherHoldAbandonsTheSnapshot() throws Exception {
    snapshot.activate();
    slot.activate(MONDAY, TIME);

    assertRefused(Reason.FAILED, () -> slot.activate(MONDAY, TIME.plusMillis(1)));

    snapshot.awaitDiscarded();
  }

  @Test
  void aPoolTakesOneSnapshotUntilItsNodeFallsSilent() throws Exception {
    snapshot.activate();
    assertRefused(Reason.INVALID, () -> slot.keep(MONDAY));
    var _ = snapshot.awaitDigest();
    assertRefused(Reason.IN_USE, () -> snapshot.prepare(TUESDAY));
    assertRefused(Reason.NO_SUCH_FILE, () -> slot.activate(TUESDAY, TIME));
    slot.abandon(TUESDAY);
    assertThat(slot.progress(MONDAY).isComplete()).isTrue();

    snapshot.nanos.addAndGet(ImageBuilder.EXPIRY.toNanos());

    snapshot.awaitDiscarded();
    assertRefused(Reason.FAILED, () -> slot.keep(MONDAY));
    snapshot.prepare(TUESDAY);
  }

  @Test
  void aKeptImageIsNeverAbandoned() throws Exception {
    snapshot.activate();
    var _ = snapshot.awaitDigest();

    slot.keep(MONDAY);
    slot.abandon(MONDAY);
    member.close();

    assertThat(snapshot.discarded).isFalse();
  }

  @Test
  void aMemberOfAnotherSizeIsRefused() throws Exception {
    assertRefused(Reason.INVALID, () -> new MemoryImage(disk, SIZE - 4096).prepare(MONDAY));

    snapshot.prepare(MONDAY);
    ImageRig.format(new VolumeLayout(SIZE - 4096, 1), List.of(member));
    snapshot.activate();

    snapshot.awaitDiscarded();
    assertRefused(Reason.FAILED, () -> slot.progress(MONDAY));
  }
}
