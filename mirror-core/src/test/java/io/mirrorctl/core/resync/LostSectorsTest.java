package io.mirrorctl.core.resync;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.member;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.onDisk;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.record;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.state;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.util.List;
import java.util.Random;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Tests a rebuild from the last in-sync disk when that disk has unreadable sectors. */
class LostSectorsTest extends SyncTestBase {
  /** The offsets of two bad sectors, of which the first is in the middle of a 4 KiB piece. */
  private static final List<Long> BAD = List.of(3L * MIB + 512, 5L * MIB);

  private SimDisk failingDisk;
  private final SimDisk fresh = new SimDisk("fresh", ArrayRig.DISK_BYTES);

  @BeforeEach
  void fill() throws IOException {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 7, 6 * MIB);
      mirror.array().members().fail("disk1");
      mirror.array().members().remove("disk1");
    }
    failingDisk = reopen(disks).getFirst();
  }

  private static void breakSectors(SimDisk disk, IoFailure failure) throws IOException {
    for (long bad : BAD) {
      disk.inject(SimFault.reads(onDisk(disk, bad, 512), failure).healedByRewrite());
    }
  }

  private LocalMirror rebuiltMirror() throws IOException {
    breakSectors(failingDisk, IoFailure.MEDIUM);
    LocalMirror mirror = assemble(List.of(failingDisk));
    mirror.array().members().add(fresh, false);
    awaitInSync(mirror);
    return mirror;
  }

  private static void assertReadableExcept(LocalMirror mirror, List<Long> lost) throws IOException {
    for (long at = 0; at < 6 * MIB; at += 4096) {
      long start = at;
      if (lost.stream().anyMatch(bad -> bad / 4096 == start / 4096)) {
        assertThatThrownBy(() -> read(mirror, start, 4096)).isInstanceOf(IOException.class);
      } else {
        assertThat(read(mirror, at, 4096)).isEqualTo(bytes(7, 4096));
      }
    }
  }

  @Test
  void allReadableDataIsCopiedAndTheLostSectorsAreKnownAfterARestart() throws Exception {
    try (LocalMirror mirror = assemble(List.of(failingDisk))) {
      List<ArrayEvent> events = record(mirror);
      breakSectors(failingDisk, IoFailure.MEDIUM);
      mirror.array().members().add(fresh, false);
      awaitInSync(mirror);
      assertThat(state(mirror, failingDisk)).isInstanceOf(MemberState.InSync.class);
      assertThat(List.copyOf(events))
          .contains(new ArrayEvent.BadBlocksLogged("fresh", 2))
          .noneMatch(ArrayEvent.ReadFailed.class::isInstance); // No client received an error.
    }
    try (LocalMirror mirror = assemble(reopen(List.of(failingDisk, fresh)))) {
      mirror.array().members().fail(failingDisk.name());
      assertReadableExcept(mirror, BAD);
      assertThat(read(mirror, 3 * MIB, 512)).isEqualTo(bytes(7, 512));
      write(mirror, 3 * MIB, 7, 4096);
      assertReadableExcept(mirror, BAD.subList(1, 2));
    }
  }

  @Test
  void anErrorOtherThanAMediumErrorLosesNoSectors() throws Exception {
    breakSectors(failingDisk, IoFailure.OTHER);
    try (LocalMirror mirror = assemble(List.of(failingDisk))) {
      mirror.array().members().add(fresh, false);
      Awaitility.await().until(() -> state(mirror, fresh) instanceof MemberState.Faulty);
      assertThat(((MemberState.Faulty) state(mirror, fresh)).cause()).contains("recovery stopped");
    }
  }

  @Test
  void aDiskWithLostSectorsCanRebuildAnotherOne() throws Exception {
    SimDisk next = new SimDisk("next", ArrayRig.DISK_BYTES);
    try (LocalMirror mirror = rebuiltMirror()) {
      // This sector is valid again, unlike the others in its piece.
      write(mirror, BAD.getFirst(), 7, 512);
      mirror.array().members().fail(failingDisk.name());
      mirror.array().members().remove(failingDisk.name());
      write(mirror, 5 * MIB + 4096, 7, 4096);
      mirror.array().members().add(next, false);
      awaitInSync(mirror);
      mirror.array().members().fail(fresh.name());
      assertReadableExcept(mirror, BAD.subList(1, 2));
    }
  }

  @Test
  void aResyncCopiesTheRestOfAChunkWithLostSectors() throws Exception {
    LocalMirror mirror = rebuiltMirror();
    mirror.flush();
    write(mirror, 5 * MIB + 8192, 7, 512);
    List<SimDisk> disks = List.of(failingDisk, fresh);
    disks.forEach(disk -> disk.crashProcess(new Random(1)));
    assertThatThrownBy(mirror::close).isInstanceOf(IOException.class);
    List<SimDisk> after = reopen(disks);
    after.get(1).corrupt(dataStart(after.get(1)) + 5 * MIB + 8192, bytes(9, 512));
    breakSectors(after.get(0), IoFailure.MEDIUM);
    try (LocalMirror again = assemble(after)) {
      awaitInSync(again);
      again.array().members().fail(failingDisk.name());
      assertThat(read(again, 5 * MIB + 8192, 512)).isEqualTo(bytes(7, 512));
    }
  }

  /** The on-disk log must not mark sectors as bad that a client has written and flushed. */
  @Test
  void aWriteToALostSectorSurvivesACrash() throws Exception {
    LocalMirror mirror = rebuiltMirror();
    write(mirror, BAD.getFirst(), 7, 512);
    List<SimDisk> disks = List.of(failingDisk, fresh);
    disks.forEach(disk -> disk.crashProcess(new Random(1)));
    assertThatThrownBy(mirror::close).isInstanceOf(IOException.class);
    try (LocalMirror again = assemble(reopen(disks))) {
      awaitInSync(again);
      again.array().members().fail(failingDisk.name());
      assertReadableExcept(again, BAD.subList(1, 2));
    }
  }

  @Test
  void aRepairRecoversSectorsThatAreReadableAgain() throws Exception {
    try (LocalMirror mirror = rebuiltMirror()) {
      assertThat(mirror.sync().scrub(new Scrubbing.Correction.Off()).get().mismatches()).isEmpty();
      assertThat(member(mirror, fresh).badSectors()).isEqualTo(2);
      failingDisk.heal();
      var _ = mirror.sync().scrub(new Scrubbing.Correction.Repair()).get();
      Awaitility.await().until(() -> member(mirror, fresh).badSectors() == 0);
      awaitInSync(mirror);
      mirror.array().members().fail(failingDisk.name());
      assertReadableExcept(mirror, List.of());
    }
  }
}
