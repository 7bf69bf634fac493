package io.mirrorctl.core.array.internal.assembly;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.assertArrayRefuses;
import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.closeAndReopen;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.rewrite;
import static io.mirrorctl.core.array.ArrayRig.state;
import static io.mirrorctl.core.array.ArrayRig.superblock;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.BitmapSlotImage;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests which bitmap bits an assembly trusts. */
class BitmapAssemblyTest {
  private static final ArrayOptions RUN = ArrayOptions.DEFAULT.withRun(true);
  private static final ArrayOptions FORCE = RUN.withForce(true);
  private static final int MIB = 1 << 20;

  private static BitmapHeader header(SimDisk disk, int slot) throws IOException {
    return ((BitmapHeaderReadResult.Valid) MemberMetadata.read(disk).bitmapHeaders().get(slot))
        .header();
  }

  private static void rewriteHeader(
      SimDisk disk, int slot, UnaryOperator<BitmapHeader.Builder> change) throws IOException {
    byte[] sector = disk.peek(8192 + slot * 4096L, 512);
    BitmapHeader changed = change.apply(header(disk, slot).toBuilder()).build();
    BitmapHeaderCodec.encode(changed).get(sector, 0, BitmapHeaderCodec.BYTES);
    disk.corrupt(8192 + slot * 4096L, sector);
  }

  private static void setBit(SimDisk disk, int slot, int chunk) {
    long at = 8192 + slot * 4096L;
    byte[] page = disk.peek(at, 4096);
    page[256 + chunk / 8] |= (byte) (1 << (chunk % 8));
    disk.corrupt(at, page);
  }

  private static BitmapSlotImage slot(SimDisk disk, int slot) throws IOException {
    return MemberMetadata.read(disk).readSlot(disk, slot);
  }

  @Test
  void aStandaloneNodeAssemblesAClusteredArrayOnlyWithForce() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.CLUSTERED, 2);
    assertArrayRefuses(ArrayException.Reason.PROTECTED, "--force", () -> assemble(RUN, disks));
  }

  @Test
  void withForceTheBitsOfAllSlotsAreAdoptedAndTheOthersEmptiedOnlyThen() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.CLUSTERED, 2);
    for (SimDisk disk : disks) {
      setBit(disk, 1, 3);
      setBit(disk, 3, 9);
    }
    disks.get(1).corrupt(dataStart(disks.get(1)) + 3 * ArrayRig.CHUNK, bytes(1, 512));
    disks.get(1).corrupt(dataStart(disks.get(1)) + 9 * ArrayRig.CHUNK + 512, bytes(1, 512));
    try (LocalMirror mirror = assemble(FORCE, disks)) {
      assertThat(slot(disks.get(0), 1).dirtyChunks()).isZero();
      awaitInSync(mirror);
    }
    List<SimDisk> done = reopen(disks);
    assertEqualData(done.get(0), done.get(1));
    for (int slot = 0; slot < 4; slot++) {
      assertThat(slot(done.get(0), slot).dirtyChunks()).isZero();
    }
    assertThat(superblock(done.get(0)).isClean()).isTrue();
  }

  /**
   * Simulates a crash by failing all operations from the given one onward, counted across all
   * disks.
   */
  private static AtomicInteger dieAt(int operation, List<SimDisk> disks) {
    AtomicInteger left = new AtomicInteger(operation);
    disks.forEach(disk ->
        disk.setHook(_ -> {
          if (left.decrementAndGet() <= 0) {
            throw new DeviceException(IoFailure.GONE, "the program has died");
          }
        }));
    return left;
  }

  /**
   * Assembles the array without copying any chunk, and then cuts the power. Returns empty if the
   * assembly did not complete.
   */
  private static Optional<ArrayStatus> assembleAndCut(List<SimDisk> disks) throws IOException {
    List<UnclosableDevice> held = disks.stream().map(UnclosableDevice::new).toList();
    MirrorArray array;
    try {
      array = MirrorArray.assemble("test", held, FORCE, ClusterPort.singleNode(), Env.system());
    } catch (IOException e) {
      cut(disks);
      return Optional.empty();
    }
    cut(disks);
    assertThatThrownBy(array::close).isInstanceOf(IOException.class);
    return Optional.of(array.status());
  }

  /** Cuts the power first, so that no thread of the dead array can use its disks again. */
  private static void cut(List<SimDisk> disks) {
    disks.forEach(disk -> disk.powerCut(new Random(disks.size())));
    disks.forEach(disk -> disk.setHook(_ -> {}));
  }

  /** T8. */
  @Tag("slow")
  @Test
  void aCrashAtAnyMomentOfTheAdoptionKeepsAllBits() throws Exception {
    boolean crashed = true;
    for (int operation = 1; crashed; operation++) {
      List<SimDisk> disks = newDisks(BitmapKind.CLUSTERED, 2);
      for (SimDisk disk : disks) {
        setBit(disk, 1, 3);
        setBit(disk, 2, 70);
      }
      AtomicInteger left = dieAt(operation, disks);
      Optional<ArrayStatus> done = assembleAndCut(disks);
      done.ifPresent(status -> assertThat(status.dirtyChunks()).isEqualTo(2));
      crashed = left.get() <= 0;
      for (SimDisk disk : reopen(disks)) {
        MemberMetadata metadata = MemberMetadata.read(disk);
        List<Long> dirty = new ArrayList<>();
        for (int slot = 0; slot < metadata.bitmapHeaders().size(); slot++) {
          metadata.readSlot(disk, slot).dirtyRanges().forEach(r -> dirty.add(r.first()));
        }
        assertThat(dirty).as("bits after operation %d", operation).contains(3L, 70L);
      }
    }
  }

  /** A9: a damaged slot ends the program, or counts as clean (CVE-2024-35787, CVE-2022-49526). */
  @Test
  void aSlotThatIsInvalidOnAllMembersMakesEverythingDirty() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.CLUSTERED, 2);
    for (SimDisk disk : disks) {
      disk.corrupt(8192 + 2 * 4096, new byte[512]);
    }
    disks.get(1).corrupt(dataStart(disks.get(1)) + 5 * MIB, bytes(1, 512));
    try (LocalMirror mirror = assemble(FORCE, disks)) {
      awaitInSync(mirror);
      assertEqualData(disks.get(0), disks.get(1));
    }
    assertThat(MemberMetadata.read(reopen(disks).get(1)).bitmapHeaders().get(2))
        .isInstanceOf(BitmapHeaderReadResult.Valid.class);
  }

  @Test
  void bitsOfASlotThatIsValidOnOnlyOneMemberAreUsed() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.CLUSTERED, 2);
    disks.get(0).corrupt(8192 + 4096, new byte[512]);
    setBit(disks.get(1), 1, 5);
    try (LocalMirror mirror = assemble(FORCE.withReadOnly(true), disks)) {
      assertThat(mirror.array().status().neededChunks()).isEqualTo(1);
    }
  }

  @Test
  void aReAddHonorsEventsClearedOfEverySlot() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.CLUSTERED, 3);
    try (LocalMirror mirror = assemble(FORCE, disks)) {
      mirror.array().members().fail("disk2");
    }
    List<SimDisk> after = reopen(disks);
    for (SimDisk disk : after.subList(0, 2)) {
      rewriteHeader(disk, 1, h -> h.eventsCleared(1000));
    }
    // Node 2 wrote this while disk2 was missing, and then cleared the bit.
    for (SimDisk disk : after.subList(0, 2)) {
      disk.corrupt(dataStart(disk) + MIB, bytes(8, 512));
    }
    try (LocalMirror mirror = assemble(FORCE, after)) {
      mirror.array().members().reAdd("disk2");
      awaitInSync(mirror);
      assertEqualData(after.get(0), after.get(1), after.get(2));
    }
  }

  @Test
  void aBitmapThatMissedEventsIsNotTrusted() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.INTERNAL, 2);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 1, 4096);
    }
    List<SimDisk> after = reopen(disks);
    for (SimDisk disk : after) {
      rewriteHeader(disk, 0, h -> h.events(1));
    }
    after.get(1).corrupt(dataStart(after.get(1)) + 5 * MIB, bytes(1, 512));
    try (LocalMirror mirror = assemble(after)) {
      assertThat(mirror.array().status().bitmapChunkBytes()).isEqualTo(ArrayRig.CHUNK);
      awaitInSync(mirror);
      assertEqualData(after.get(0), after.get(1));
    }
    assertThat(header(reopen(after).get(0), 0).isStale()).isFalse();
  }

  @Tag("slow")
  @Test
  void aLostBitmapIsNotTreatedAsCleanAfterACrashWhileItIsRewritten() throws Exception {
    boolean crashed = true;
    for (int operation = 1; crashed; operation++) {
      List<SimDisk> disks = newDisks(BitmapKind.INTERNAL, 2);
      for (SimDisk disk : disks) {
        rewriteHeader(disk, 0, h -> h.state(BitmapHeader.STATE_STALE));
      }
      disks.get(1).corrupt(dataStart(disks.get(1)) + 5 * MIB, bytes(1, 512));
      AtomicInteger left = dieAt(operation, disks);
      assembleAndCut(disks);
      crashed = left.get() <= 0;
      List<SimDisk> after = reopen(disks);
      try (LocalMirror mirror = assemble(RUN, after)) {
        awaitInSync(mirror);
        assertEqualData(after.get(0), after.get(1));
      }
    }
  }

  @Test
  void aBitmapOfAnotherKindIsNotOverwritten() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.INTERNAL, 2);
    for (SimDisk disk : disks) {
      rewriteHeader(disk, 0, h -> h.version(3));
    }
    assertArrayRefuses(ArrayException.Reason.FAILED, "version 3", () -> assemble(disks));
    try (LocalMirror mirror =
        assemble(ArrayOptions.DEFAULT.withReadOnly(true), closeAndReopen(disks))) {
      assertThat(read(mirror, 0, 512)).isEqualTo(bytes(0, 512));
    }
  }

  /** A7. */
  @Test
  void bitsOfARebuildingMemberAreIgnored() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.INTERNAL, 2);
    rewrite(disks.get(1), s -> s.with(SuperblockFeature.RECOVERY_OFFSET).recoveryOffset(1024));
    setBit(disks.get(1), 0, 77);
    try (LocalMirror mirror = assemble(ArrayOptions.DEFAULT.withReadOnly(true), disks)) {
      assertThat(state(mirror, disks.get(1))).isInstanceOf(MemberState.Recovering.class);
      assertThat(mirror.array().status().neededChunks()).isZero();
    }
  }

  /** R20. */
  @Test
  void setBitsAreHonoredRegardlessOfResyncOffset() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.INTERNAL, 2);
    assertThat(superblock(disks.get(0)).isClean()).isTrue();
    for (SimDisk disk : disks) {
      setBit(disk, 0, 40);
    }
    disks.get(1).corrupt(dataStart(disks.get(1)) + 40 * ArrayRig.CHUNK, bytes(1, 512));
    try (LocalMirror mirror = assemble(disks)) {
      awaitInSync(mirror);
      assertEqualData(disks.get(0), disks.get(1));
    }
  }

  /** R20. */
  @Test
  void resyncOffsetIsZeroAndDurableBeforeTheFirstBitIsSet() throws Exception {
    for (BitmapKind kind : BitmapKind.values()) {
      List<SimDisk> disks = newDisks(kind, 2);
      LocalMirror mirror = assemble(FORCE, disks);
      disks.forEach(disk -> disk.powerCut(new Random(3)));
      for (SimDisk disk : reopen(disks)) {
        assertThat(superblock(disk).resyncOffset()).isZero();
      }
      assertThatThrownBy(mirror::close).isInstanceOf(IOException.class);
    }
  }

  @Test
  void arraysWithSectorsOf512AreServedOnDisksWithSectorsOf4096() throws Exception {
    List<SimDisk> disks =
        List.of(
            new SimDisk("disk0", ArrayRig.DISK_BYTES, 4096),
            new SimDisk("disk1", ArrayRig.DISK_BYTES, 4096));
    createArray(BitmapKind.INTERNAL, disks);
    long odd = superblock(disks.get(0)).size() - 6;
    for (SimDisk disk : disks) {
      rewrite(disk, s -> s.size(odd));
      rewriteHeader512(disk, odd);
      setBit(disk, 0, 0);
      setBit(disk, 0, 111);
    }
    long last = (odd - 1) * 512;
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, last, 7, 512);
      assertThat(read(mirror, last, 512)).isEqualTo(bytes(7, 512));
      awaitInSync(mirror);
      var report = mirror.sync().scrub(new Scrubbing.Correction.Off()).get();
      assertThat(report.complete()).isTrue();
      assertThat(report.mismatches()).isEmpty();
      assertThat(mirror.array().status().degraded()).isFalse();
    }
    assertEqualData(reopen(disks).get(0), reopen(disks).get(1));
  }

  private static void rewriteHeader512(SimDisk disk, long size) throws IOException {
    byte[] page = disk.peek(8192, 4096);
    BitmapHeader changed =
        BitmapHeader.builder()
            .uuid(superblock(disk).setUuid())
            .syncSize(size)
            .chunksize(ArrayRig.CHUNK)
            .build();
    BitmapHeaderCodec.encode(changed).get(page, 0, BitmapHeaderCodec.BYTES);
    disk.corrupt(8192, page);
  }
}
