package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Initiator.details;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.Registrant;
import io.mirrorctl.scsi.state.ReservationType;
import io.mirrorctl.scsi.state.Reservations;
import io.mirrorctl.scsi.state.Reservations.Reservation;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.Optional;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

class ExtendedCopyTest {
  private static final int BYTES = 1 << 20;
  private static final long ONE = 0x3000000000000001L;
  private static final long OTHER = 0x3000000000000002L;
  private static final long HIDDEN = 0x3000000000000003L;

  private final MemoryDisk disk = new MemoryDisk(BYTES);
  private final MemoryDisk otherDisk = new MemoryDisk(BYTES);
  private final LunRecordAccessor otherState = Initiator.newState(OTHER);
  private final ScsiTarget target = new ScsiTarget("iqn.2026-01.test:disks");
  private final Initiator initiator = new Initiator(target, 1);

  /** A unit of another target. */
  private final LogicalUnit hidden =
      new LogicalUnit(
          new MemoryDisk(BYTES), properties(3, 512), Initiator.newState(HIDDEN), Env.system());

  private static LogicalUnitProperties properties(int number, int blockSize) {
    return new LogicalUnitProperties(
        new UUID(0, number), "unit" + number, blockSize, 4096, true, false, false);
  }

  @BeforeEach
  void map() {
    target.map(0, new LogicalUnit(disk, properties(1, 512), Initiator.newState(ONE), Env.system()));
    target.map(5, new LogicalUnit(otherDisk, properties(2, 4096), otherState, Env.system()));
    new ScsiTarget("iqn.2026-01.test:others").map(0, hidden);
    initiator.drainAttentions(target);
    for (int i = 0; i < 64; i++) {
      byte[] block = new byte[512];
      Arrays.fill(block, (byte) (i + 1));
      assertThat(details(initiator.run("2a 00 %08x 00 0001 00".formatted(i), block)))
          .isEqualTo("GOOD");
    }
  }

  /** Builds a parameter list from the given units and segment descriptors. */
  static byte[] list(int id, long[] units, String... segments) {
    ByteBuffer list = ByteBuffer.allocate(16 + units.length * 32 + segments.length * 28);
    list.put((byte) id).put((byte) 0).putShort((short) (units.length * 32));
    list.putInt(8, segments.length * 28).position(16);
    for (long unit : units) {
      list.putInt(0xe4000000)
          .put(new byte[] {1, 3, 0, 8})
          .putLong(unit)
          .position(list.position() + 16);
    }
    for (String segment : segments) {
      list.put(HexFormat.of().parseHex(segment.replace(" ", "")));
    }
    return list.array();
  }

  static String segment(int from, int to, int blocks, long first, long destination) {
    return "02000018 %04x %04x 0000 %04x %016x %016x"
        .formatted(from, to, blocks, first, destination);
  }

  private String copy(byte[] list) {
    return details(initiator.run("83 00 0000000000000000 %08x 00 00".formatted(list.length), list));
  }

  private byte[] expected(int blocks) {
    return Arrays.copyOf(disk.content(), blocks * 512);
  }

  @Test
  void blocksAreCopiedBetweenUnits() {
    byte[] list =
        list(7, new long[] {OTHER, ONE}, segment(1, 0, 16, 0, 3), segment(1, 0, 8, 100, 9));
    assertThat(copy(list)).isEqualTo("GOOD");
    assertThat(Arrays.copyOfRange(otherDisk.content(), 3 * 4096, 5 * 4096)).isEqualTo(expected(16));
    assertThat(otherDisk.takeCalls())
        .as("nothing is not copied as zeroes")
        .containsExactly("write 12288+8192", "zero 36864+4096");

    ByteBuffer status =
        ByteBuffer.wrap(Initiator.bytes(initiator.run("84 00 07 00000000000000 0000000c 00 00")));
    assertThat(status.getInt(0)).isEqualTo(8);
    assertThat(status.get(4)).as("done").isEqualTo((byte) 1);
    assertThat(status.getShort(5)).as("segments").isEqualTo((short) 2);
    assertThat(status.getInt(8)).as("KiB").isEqualTo(12);
    assertThat(details(initiator.run("84 00 08 00000000000000 0000000c 00 00")))
        .isEqualTo("5/2400 in byte 2");
  }

  @Test
  void overlappingRangesAreCopiedFromTheOriginalData() {
    byte[] before = expected(64);
    MemoryDisk large = new MemoryDisk(BYTES);
    target.map(6, new LogicalUnit(large, properties(4, 512), Initiator.newState(4), Env.system()));
    initiator.drainAttentions(target);
    byte[] data = new byte[1000 * 512];
    new Random(1).nextBytes(data);
    for (int i = 0; i < 1000; i += 100) {
      assertThat(
              details(
                  initiator.run(
                      6,
                      "2a 00 %08x 00 0064 00".formatted(i),
                      Arrays.copyOfRange(data, i * 512, (i + 100) * 512))))
          .isEqualTo("GOOD");
    }
    assertThat(copy(list(0, new long[] {4}, segment(0, 0, 1000, 0, 8)))).isEqualTo("GOOD");
    assertThat(Arrays.copyOfRange(large.content(), 8 * 512, 1008 * 512)).isEqualTo(data);
    assertThat(copy(list(0, new long[] {4}, segment(0, 0, 1000, 8, 0)))).isEqualTo("GOOD");
    assertThat(Arrays.copyOf(large.content(), 1000 * 512)).isEqualTo(data);
    assertThat(expected(64)).isEqualTo(before);
  }

  /** The unit's other head may be writing to it. */
  @Test
  void nothingIsCopiedToAUnitThatThisHeadDoesNotServe() {
    var heads = new TwoHeads(AccessState.STANDBY);
    target.map(5, new LogicalUnit(otherDisk, properties(2, 4096), otherState, heads, Env.system()));
    initiator.drainAttentions(target);
    byte[] list = list(0, new long[] {OTHER, ONE}, segment(1, 0, 16, 0, 3));
    assertThat(copy(list)).isEqualTo("GOOD");
    heads.force(1, AccessState.STANDBY);
    heads.force(2, AccessState.OPTIMIZED);
    assertThat(copy(list)).isEqualTo("a/0d02");
  }

  @Test
  void aCopyCannotReachAUnitHiddenFromTheInitiator() {
    assertThat(copy(list(0, new long[] {ONE, HIDDEN}, segment(0, 1, 8, 0, 0)))).isEqualTo("a/0d02");
    assertThat(copy(list(0, new long[] {ONE, HIDDEN}, segment(1, 0, 8, 0, 0)))).isEqualTo("a/0d02");
    assertThat(copy(list(0, new long[] {ONE}, segment(0, 1, 8, 0, 0)))).isEqualTo("a/0d02");
    assertThat(copy(list(0, new long[] {ONE}, segment(0, 0, 8, 0, 2041)))).isEqualTo("a/0d02");
    assertThat(copy(list(0, new long[] {ONE}, segment(0, 0, 8, -1, 0)))).isEqualTo("a/0d02");
  }

  /** A copy must not access a unit on which the initiator's own commands would be refused. */
  @Test
  void reservationsOfBothUnitsCount() throws Exception {
    byte[] there = list(0, new long[] {ONE, OTHER}, segment(0, 1, 8, 0, 0));
    byte[] back = list(0, new long[] {ONE, OTHER}, segment(1, 0, 1, 0, 0));
    var stranger =
        new Registrant(new InitiatorPort("iqn.2026-01.test:stranger", 9), new TargetPort("t", 1));
    reserve(stranger, ReservationType.WRITE_EXCLUSIVE);
    assertThat(copy(there)).isEqualTo("a/0d01");
    assertThat(copy(back)).isEqualTo("GOOD");
    reserve(stranger, ReservationType.EXCLUSIVE_ACCESS);
    assertThat(copy(back)).isEqualTo("a/0d01");
    assertThat(otherDisk.content()).containsOnly(0);
  }

  private void reserve(Registrant who, ReservationType type) throws Exception {
    LunRecord _ =
        otherState.change(
            new LunRecord.Change(LunRecord.Cause.RESERVE, Optional.empty()),
            record ->
                record.with(
                    new Reservations(
                        1,
                        ImmutableMap.of(who, 5L),
                        Optional.of(new Reservation(type, Optional.of(who))))));
  }

  /** A restarted copy would copy data that the first attempt has already overwritten. */
  @Test
  void anAbandonedCopyIsNotRestarted() {
    var checks = new AtomicInteger();
    var impatient =
        new ScsiCommand.Caller() {
          @Override
          public boolean mayBegin() {
            return checks.incrementAndGet() != 2;
          }

          @Override
          public long remainingValidityNanos() {
            return Long.MAX_VALUE;
          }

          @Override
          public long maxWaitNanos() {
            return Long.MAX_VALUE;
          }

          @Override
          public void onEnded(ScsiResult result) {
            throw new AssertionError("executed commands end by returning");
          }
        };
    byte[] list = list(0, new long[] {ONE}, segment(0, 0, 1000, 0, 8));
    ScsiCommand copy = initiator.take("83 00 0000000000000000 %08x 00 00".formatted(list.length));
    ScsiResult result = copy.execute(ByteBuffer.wrap(list), impatient);
    assertThat(result).isNotNull();
    assertThat(details(result)).isEqualTo("a/0000");
  }

  /**
   * After a BUSY status, the initiator would retry and copy data that the first part of the copy
   * has changed.
   */
  @Test
  void aStartedCopyIsNotRetryable() {
    byte[] list = list(0, new long[] {ONE}, segment(0, 0, 1000, 0, 8));
    disk.failWithoutMemory(1);
    assertThat(copy(list)).isEqualTo("BUSY");
    disk.failWithoutMemory(3);
    assertThat(copy(list)).isEqualTo("a/0000");
  }

  @Test
  void aDiskThatFailsEndsTheCopy() {
    otherDisk.fail(0, IoFailure.MEDIUM);
    byte[] list = list(3, new long[] {ONE, OTHER}, segment(0, 1, 8, 0, 0));
    assertThat(copy(list)).isEqualTo("a/0d01");
    assertThat(Initiator.bytes(initiator.run("84 00 03 00000000000000 0000000c 00 00"))[4])
        .as("failed")
        .isEqualTo((byte) 2);
  }

  @Test
  void aListIsRefusedForItsFirstError() {
    byte[] good = list(0, new long[] {ONE}, segment(0, 0, 8, 0, 100));
    assertThat(copy(Arrays.copyOf(good, good.length - 1))).isEqualTo("5/1a00");
    assertThat(copy(Arrays.copyOf(good, 15))).isEqualTo("5/1a00");
    assertThat(copy(list(0, new long[17], segment(0, 0, 8, 0, 100)))).isEqualTo("5/2606");
    String[] many = new String[17];
    Arrays.fill(many, segment(0, 0, 8, 0, 100));
    assertThat(copy(list(0, new long[] {ONE}, many))).isEqualTo("5/2608");
    String[] more = Arrays.copyOf(many, 18);
    more[17] = many[0];
    assertThat(copy(list(0, new long[17], more))).as("more than 1024 bytes").isEqualTo("5/1a00");
    byte[] otherKind = good.clone();
    otherKind[16] = (byte) 0xe0;
    assertThat(copy(otherKind)).isEqualTo("5/2607");
    otherKind = good.clone();
    otherKind[48] = 3;
    assertThat(copy(otherKind)).isEqualTo("5/2609");
    assertThat(details(initiator.run("83 00 0000000000000000 00000000 00 00"))).isEqualTo("GOOD");
  }

  @Test
  void theLimitsAreReported() {
    ByteBuffer limits =
        ByteBuffer.wrap(Initiator.bytes(initiator.run("84 03 00 00000000000000 00000400 00 00")));
    assertThat(limits.getInt(0)).isEqualTo(limits.limit() - 4);
    assertThat(limits.get(4)).as("SNLID").isEqualTo((byte) 1);
    assertThat(limits.getShort(8)).isEqualTo((short) 16);
    assertThat(limits.getShort(10)).isEqualTo((short) 16);
    assertThat(limits.getInt(12)).isEqualTo(1024);
    assertThat(limits.get(43)).isEqualTo((byte) 2);
  }
}
