package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.SharedRig.CHUNK;
import static io.mirrorctl.core.array.SharedRig.awaitInSync;
import static io.mirrorctl.core.array.SharedRig.awaitThat;
import static io.mirrorctl.core.array.SharedRig.awaitUninterruptibly;
import static io.mirrorctl.core.array.SharedRig.clustered;
import static io.mirrorctl.core.array.SharedRig.finish;
import static io.mirrorctl.core.array.SharedRig.start;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.GiveUp;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * I10 where one node fills a member and another one's write does not reach all: what a third one
 * has read is not taken back when the members change. The write is of all units, as each is read
 * from another member.
 */
@Timeout(value = GiveUp.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharedReadsTest {
  private List<SimDisk> disks;
  private DiskSharers cluster;
  private TestNode copier;
  private TestNode writer;
  private TestNode reader;
  private int size;

  @BeforeEach
  void begin() throws Exception {
    disks = clustered(2);
    cluster = new DiskSharers(disks);
    copier = cluster.joinIdle();
    writer = cluster.joinIdle();
    reader = cluster.joinIdle();
    size = (int) copier.array().device().sizeBytes();
    copier.write(0, 1, size);
  }

  @AfterEach
  void end() throws IOException {
    cluster.close();
  }

  /** All but the last step. */
  private SyncPass fill() throws IOException {
    SyncPass pass = copier.array().sync().begin().orElseThrow();
    Optional<SectorRange> next = pass.next(0);
    while (next.isPresent()) {
      assertThat(pass.copy(next.get())).isTrue();
      next = pass.next(next.get().end());
    }
    return pass;
  }

  private void assertNothingOlderIsRead(byte[] seen) throws IOException {
    byte[] now = reader.read(0, size);
    for (int at = 0; at < size; at += CHUNK) {
      assertThat(now[at]).as("at byte %d", at).isGreaterThanOrEqualTo(seen[at]);
    }
  }

  /** Disk 1 misses a write, and is failed for it only when all this is over. */
  private void finishWhileAWriteWaits(SyncPass pass) throws Exception {
    var looks = new CountDownLatch(1);
    var sees = new CountDownLatch(1);
    cluster.steps((sender, step) -> {
      if (sender == writer && step.equals("looks")) {
        looks.countDown();
        awaitUninterruptibly(sees);
      }
    });
    cluster.looks = true;
    writer.disk(1).breaks(IoFailure.MEDIUM);
    CompletableFuture<Void> write = start(() -> writer.write(0, 2, size));
    awaitUninterruptibly(looks);
    try {
      long last = ArrayRig.dataStart(disks.get(0)) + size - 1;
      awaitThat("disk 0 has it", () -> disks.get(0).peek(last, 1)[0] == 2);
      boolean _ = writer.disk(1).heals();
      byte[] seen = reader.read(0, size);
      assertThat(seen).contains(2);
      boolean _ = pass.finish();
      assertNothingOlderIsRead(seen);
      copier.startSync();
      awaitInSync(copier);
      assertNothingOlderIsRead(seen);
    } finally {
      sees.countDown();
    }
    finish(write);
    assertThat(reader.read(0, size)).containsOnly(2);
  }

  @Test
  void aMemberThatMissesAWriteDoesNotComeIntoUse() throws Exception {
    copier.fail(1);
    copier.reAdd(1);
    finishWhileAWriteWaits(fill());
  }

  @Test
  void aMemberIsNotReplacedWhileAnotherMissesAWriteThatItHas() throws Exception {
    SimDisk fresh = cluster.bring(new SimDisk("fresh", ArrayRig.DISK_BYTES));
    copier.array().members().replace("disk0", copier.way(fresh), false, TestNode.NO_PATIENCE);
    finishWhileAWriteWaits(fill());
  }

  @Test
  void whatIsLeftOfAWriteThatFailedIsNotTakenBackByAMemberThatHasNothingOfIt() throws Exception {
    copier.fail(1);
    copier.reAdd(1);
    SyncPass pass = fill();
    breakPlaces(0, size - CHUNK, CHUNK);
    breakPlaces(1, 0, size);
    assertThatThrownBy(() -> writer.write(0, 2, size)).isInstanceOf(IOException.class);
    byte[] seen = reader.read(0, size);
    assertThat(seen).contains(2);
    boolean _ = pass.finish();
    assertNothingOlderIsRead(seen);
    disks.forEach(SimDisk::heal);
    copier.startSync();
    writer.startSync();
    awaitInSync(copier);
    awaitInSync(writer);
    assertNothingOlderIsRead(seen);
    SharedRig.assertEqual(disks);
  }

  private void breakPlaces(int disk, long offset, int length) throws IOException {
    SimDisk broken = disks.get(disk);
    broken.inject(SimFault.writes(ArrayRig.onDisk(broken, offset, length), IoFailure.MEDIUM));
  }
}
