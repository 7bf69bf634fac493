package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.function.UnaryOperator;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.awaitility.Awaitility;

/** Test helpers that create and inspect arrays on simulated disks. */
public final class ArrayRig {
  public static final long CHUNK = 64 << 10;
  public static final long DISK_BYTES = 8 << 20;
  public static final long SMALL_DISK_BYTES = (2 << 20) + (64 << 10);

  private ArrayRig() {}

  /**
   * Returns disks whose data area is slightly larger than one read unit, with space for 4 KiB
   * bitmap chunks.
   */
  public static List<SimDisk> smallDisks(int count) {
    List<SimDisk> disks = new ArrayList<>();
    for (int i = 0; i < count; i++) {
      disks.add(new SimDisk("disk" + i, SMALL_DISK_BYTES));
    }
    return disks;
  }

  public static List<SimDisk> disks(int count) {
    List<SimDisk> disks = new ArrayList<>();
    for (int i = 0; i < count; i++) {
      disks.add(new SimDisk("disk" + i, DISK_BYTES));
    }
    return disks;
  }

  /** Creates an array whose members are assumed to be identical. */
  public static void createArray(BitmapKind kind, List<SimDisk> members, SimDisk... spares)
      throws IOException {
    createArray(kind, true, members, List.of(), spares);
  }

  public static void createArray(
      BitmapKind kind,
      boolean assumeClean,
      List<SimDisk> members,
      List<SimDisk> writeMostly,
      SimDisk... spares)
      throws IOException {
    createArray(
        kind, kind == BitmapKind.NONE ? 0 : CHUNK, assumeClean, members, writeMostly, spares);
  }

  public static void createArray(
      BitmapKind kind,
      long chunkBytes,
      boolean assumeClean,
      List<SimDisk> members,
      List<SimDisk> writeMostly,
      SimDisk... spares)
      throws IOException {
    createArray(Env.system(), kind, chunkBytes, assumeClean, members, writeMostly, spares);
  }

  static void createArray(
      Env env,
      BitmapKind kind,
      long chunkBytes,
      boolean assumeClean,
      List<SimDisk> members,
      List<SimDisk> writeMostly,
      SimDisk... spares)
      throws IOException {
    ArrayCreation.plan(
            new ArrayCreation.Request(
                "any:test",
                members,
                Arrays.asList(spares),
                writeMostly,
                kind,
                4,
                kind == BitmapKind.CLUSTERED ? "c" : "",
                chunkBytes,
                0,
                assumeClean,
                false,
                false),
            env)
        .write();
  }

  /** Returns the disks of an array with a bitmap, whose members are assumed to be identical. */
  public static List<SimDisk> newDisks(int count) throws IOException {
    return newDisks(BitmapKind.INTERNAL, count);
  }

  /**
   * Returns the disks of an array with the given kind of bitmap, whose members are assumed to be
   * identical.
   */
  public static List<SimDisk> newDisks(BitmapKind kind, int count) throws IOException {
    List<SimDisk> disks = disks(count);
    createArray(kind, disks);
    return disks;
  }

  /** Creates a clustered array whose members log the sectors that they cannot write. */
  static void createWithBadBlockLog(List<SimDisk> members) throws IOException {
    ArrayCreation.plan(
            new ArrayCreation.Request(
                "any:test",
                members,
                List.of(),
                List.of(),
                BitmapKind.CLUSTERED,
                4,
                "c",
                CHUNK,
                0,
                true,
                false,
                true),
            Env.system())
        .write();
  }

  public static LocalMirror assemble(ArrayOptions options, List<? extends BlockDevice> disks)
      throws IOException {
    return LocalMirror.assemble("test", disks, options, Env.system());
  }

  public static LocalMirror assemble(List<? extends BlockDevice> disks) throws IOException {
    return assemble(ArrayOptions.DEFAULT, disks);
  }

  public static List<SimDisk> reopen(List<SimDisk> disks) {
    return disks.stream().map(SimDisk::reopen).toList();
  }

  public static void write(LocalMirror mirror, long offset, int fill, int length)
      throws IOException {
    mirror.write(offset, filled(fill, length));
  }

  public static byte[] read(LocalMirror mirror, long offset, int length) throws IOException {
    byte[] data = new byte[length];
    mirror.read(offset, ByteBuffer.wrap(data));
    return data;
  }

  /** Returns the disk from which the given byte is read. The disks may also receive probes. */
  public static SimDisk readerOf(LocalMirror mirror, List<SimDisk> disks, long offset)
      throws IOException {
    for (int tries = 0; tries < 10; tries++) {
      disks.forEach(SimDisk::clearLog);
      read(mirror, offset, 512);
      List<SimDisk> readers =
          disks.stream().filter(disk -> disk.count(SimOperation.Kind.READ) > 0).toList();
      if (readers.size() == 1) {
        return readers.getFirst();
      }
    }
    throw new AssertionError("other disks are read too");
  }

  public static ByteBuffer filled(int fill, int length) {
    return ByteBuffer.wrap(bytes(fill, length));
  }

  public static byte[] bytes(int fill, int length) {
    byte[] data = new byte[length];
    Arrays.fill(data, (byte) fill);
    return data;
  }

  public static void awaitInSync(LocalMirror mirror) {
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .pollInterval(Duration.ofMillis(5))
        .until(() -> mirror.sync().isIdle());
  }

  public static ArrayStatus.MemberStatus member(LocalMirror mirror, SimDisk disk) {
    return mirror.array().status().members().stream()
        .filter(m -> m.disk().equals(disk.name()))
        .findFirst()
        .orElseThrow();
  }

  public static MemberState state(LocalMirror mirror, SimDisk disk) {
    return member(mirror, disk).state();
  }

  public static Superblock superblock(SimDisk disk) throws IOException {
    return ((SuperblockReadResult.Valid) MemberMetadata.read(disk).superblock()).superblock();
  }

  /** Writes a modified superblock to the disk, as if it had always been there. */
  public static void rewrite(SimDisk disk, UnaryOperator<Superblock.Builder> change)
      throws IOException {
    byte[] block = new byte[SuperblockCodec.BLOCK_BYTES];
    SuperblockCodec.encode(change.apply(superblock(disk).toBuilder()).build()).get(block);
    disk.corrupt(Superblock.SUPER_OFFSET * SectorRange.SECTOR_BYTES, block);
  }

  /** Makes the disk's bad-block log contain exactly these sectors. */
  public static void logBad(SimDisk disk, SectorRange bad) throws IOException {
    Superblock own = superblock(disk);
    byte[] log = new byte[own.bblogSize() * SectorRange.SECTOR_BYTES];
    BadBlockLog.of(List.of(bad)).encode(own.bblogShift(), own.bblogSize()).get(log);
    disk.corrupt((own.superOffset() + own.bblogOffset()) * SectorRange.SECTOR_BYTES, log);
    rewrite(disk, s -> s.with(SuperblockFeature.BAD_BLOCKS));
  }

  /** Returns the byte offset of the data area on the disk. */
  public static long dataStart(SimDisk disk) throws IOException {
    return superblock(disk).dataOffset() * SectorRange.SECTOR_BYTES;
  }

  /** Returns the disk's sectors that hold the given bytes of the array. */
  public static SectorRange onDisk(SimDisk disk, long offset, long length) throws IOException {
    return SectorRange.coveringBytes(dataStart(disk) + offset, length);
  }

  /** Returns the contents of the disk's data area. */
  public static byte[] data(SimDisk disk) throws IOException {
    Superblock superblock = superblock(disk);
    return disk.peek(
        superblock.dataOffset() * SectorRange.SECTOR_BYTES,
        (int) (superblock.size() * SectorRange.SECTOR_BYTES));
  }

  public static void assertEqualData(SimDisk one, SimDisk... others) throws IOException {
    byte[] expected = data(one);
    for (SimDisk other : others) {
      assertThat(Arrays.mismatch(expected, data(other)))
          .as("first byte in which %s and %s differ", one, other)
          .isEqualTo(-1);
    }
  }

  /** Collects events. */
  public static List<ArrayEvent> record(LocalMirror mirror) {
    List<ArrayEvent> events = Collections.synchronizedList(new ArrayList<>());
    mirror.array().listen(events::add);
    return events;
  }

  /** Reopens the disks that a refused assembly has closed. */
  public static List<SimDisk> closeAndReopen(List<SimDisk> disks) throws IOException {
    for (SimDisk disk : disks) {
      disk.close();
    }
    return reopen(disks);
  }

  /** Asserts that an assembly is refused with the given reason and message. */
  public static void assertArrayRefuses(
      ArrayException.Reason reason, String what, ThrowingCallable call) {
    assertThatThrownBy(call)
        .isInstanceOfSatisfying(ArrayException.class, e -> assertThat(e.reason()).isEqualTo(reason))
        .hasMessageContaining(what);
  }
}
