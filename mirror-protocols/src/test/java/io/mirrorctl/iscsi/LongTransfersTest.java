package io.mirrorctl.iscsi;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.iscsi.RawInitiator.IncomingPdu;
import io.mirrorctl.iscsi.RawInitiator.OutgoingPdu;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests commands that transfer more than the disk's reported limits, as firmware and hypervisors
 * send them.
 */
@Timeout(TestTimeout.SECONDS)
class LongTransfersTest {
  private static final int MEBIBYTE = 1 << 20;
  private static final int BLOCKS = MEBIBYTE / 512;
  private static final int PIECE = 4 * MEBIBYTE;
  private static final int BURST = MEBIBYTE;

  private final Disk disk = new Disk();
  private final ShiftedClock clock = new ShiftedClock();
  private final TestPortal portal = TestPortal.of(disk, config -> config, clock.env());

  @AfterEach
  void close() {
    portal.close();
  }

  /** A disk that records the order of its writes, and the server's memory use at each write. */
  private final class Disk extends ForwardingDevice {
    private final byte[] content = new byte[64 * MEBIBYTE];
    private final List<String> writes = new CopyOnWriteArrayList<>();
    private volatile long peakMemory;
    private volatile boolean isFull;

    Disk() {
      super(new SimDisk("disk", 64 * MEBIBYTE));
    }

    @Override
    public void read(long offset, ByteBuffer into) {
      peakMemory = Math.max(peakMemory, portal.server.bytesInFlight());
      into.put(content, (int) offset, into.remaining());
    }

    @Override
    public synchronized void write(long offset, ByteBuffer from, Set<WriteOption> options)
        throws IOException {
      ClientLivenessCheck.check();
      if (isFull) {
        throw new DeviceException(IoFailure.NO_SPACE, "full");
      }
      peakMemory = Math.max(peakMemory, portal.server.bytesInFlight());
      writes.add("%d at %d".formatted(from.get(from.position()), offset / MEBIBYTE));
      from.get(content, (int) offset, from.remaining());
    }
  }

  private RawInitiator login(int isid) throws IOException {
    return RawInitiator.login(
        portal.address(), isid, "ImmediateData=No", "MaxBurstLength=" + BURST);
  }

  private static OutgoingPdu longWrite(RawInitiator initiator, int first, int blocks) {
    return initiator
        .command("8a 00 %016x %08x 00 00".formatted(first, blocks))
        .u8(1, 0xa0)
        .u32(20, 512 * blocks);
  }

  /** Sends the requested data, filled with one value. */
  private static void send(RawInitiator initiator, IncomingPdu ready, int value)
      throws IOException {
    assertThat(ready.opcode()).isEqualTo(PduConstants.R2T);
    int from = ready.u32(40);
    int end = from + ready.u32(44);
    int longest = IscsiOperationalParameters.TARGET_SEGMENT_BYTES;
    byte[] data = new byte[longest];
    Arrays.fill(data, (byte) value);
    for (int number = 0, at = from; at < end; number++, at += longest) {
      int length = Math.min(longest, end - at);
      byte[] part = length == longest ? data : Arrays.copyOf(data, length);
      initiator.send(
          RawInitiator.data(ready, number, at, part).u8(1, at + length == end ? 0x80 : 0));
    }
  }

  /** Sends all requested data until a command completes, and returns its response. */
  private static IncomingPdu sendAll(RawInitiator initiator, int value) throws IOException {
    IncomingPdu answer = initiator.nextResponse();
    while (answer.opcode() == PduConstants.R2T) {
      send(initiator, answer, value);
      answer = initiator.nextResponse();
    }
    return answer;
  }

  @Tag("slow")
  @ParameterizedTest
  @CsvSource({"28 00 00000001 00 ffff 00, 65535", "88 00 0000000000000000 00020000 00 00, 131072"})
  void readsOfAnyLengthAreExecuted(String cdb, int blocks) throws Exception {
    new Random(1).nextBytes(disk.content);
    int first = blocks == 65535 ? 512 : 0;
    try (RawInitiator firmware = login(1)) {
      firmware.send(firmware.command(cdb).u8(1, 0xc0).u32(20, 512 * blocks));
      int read = 0;
      for (int number = 0; read < 512 * blocks; number++) {
        IncomingPdu data = firmware.nextResponse();
        assertThat(data.opcode()).isEqualTo(PduConstants.DATA_IN);
        assertThat(data.u32(36)).isEqualTo(number);
        assertThat(data.u32(40)).isEqualTo(read);
        byte[] bytes = data.bytes();
        int from = first + read;
        read += bytes.length;
        assertThat(Arrays.equals(bytes, 0, bytes.length, disk.content, from, first + read))
            .isTrue();
        boolean isLast = read == 512 * blocks;
        assertThat(data.u8(1)).isEqualTo(isLast ? 0x81 : read % BURST == 0 ? 0x80 : 0);
        assertThat(data.u8(3)).isZero();
      }
      assertThat(firmware.exchange(firmware.read(0, 1)).bytes()).hasSize(512);
    }
    assertThat(disk.peakMemory).isLessThanOrEqualTo(PIECE);
  }

  /** Sends the data of a long write until the given number of pieces have reached the disk. */
  private void sendPieces(RawInitiator initiator, OutgoingPdu write, int value, int pieces)
      throws IOException {
    initiator.send(write);
    for (int burst = 0; burst < pieces * PIECE / BURST; burst++) {
      send(initiator, initiator.nextResponse(), value);
    }
    await().until(() -> disk.writes.size() == pieces);
  }

  @ParameterizedTest
  @ValueSource(ints = {20, 64})
  void aLongWriteIsNotInterleavedWithOtherWrites(int mebibytes) throws Exception {
    try (RawInitiator one = login(1);
        RawInitiator other = RawInitiator.login(portal.address(), 2)) {
      sendPieces(one, longWrite(one, 0, mebibytes * BLOCKS), 1, 1);
      byte[] data = new byte[8 * 512];
      Arrays.fill(data, (byte) 2);
      // This write overlaps the end of one piece and the start of the next.
      OutgoingPdu overlapping = other.write(4 * BLOCKS - 4, 8, data);
      OutgoingPdu longer = longWrite(other, 2 * BLOCKS, 17 * BLOCKS);
      other.send(overlapping, longer);
      IncomingPdu r2t = other.nextResponse();
      if (mebibytes == 20) { // Otherwise there is no range outside the write.
        assertThat(other.exchange(other.write(60 * BLOCKS, 8, data)).u8(3)).isZero();
      }

      assertThat(sendAll(one, 1).u8(3)).isZero();

      send(other, r2t, 3);
      assertThat(sendAll(other, 3).u8(3)).isZero();
      assertThat(sendAll(other, 3).u8(3)).isZero();
    }
    List<String> ones = disk.writes.stream().filter(write -> !write.equals("2 at 60")).toList();
    assertThat(ones.subList(0, mebibytes / 4)).allMatch(write -> write.startsWith("1"));
    assertThat(disk.content[mebibytes * MEBIBYTE - 1]).isEqualTo((byte) 1);
    List<String> others = new ArrayList<>(ones.subList(mebibytes / 4, ones.size()));
    assertThat(others).hasSize(6).contains("2 at 3");
    others.remove("2 at 3");
    assertThat(others).containsExactly("3 at 2", "3 at 6", "3 at 10", "3 at 14", "3 at 18");
    assertThat(disk.peakMemory).isLessThanOrEqualTo(3L * PIECE);
  }

  private static OutgoingPdu overlapping(RawInitiator initiator) {
    byte[] data = new byte[512];
    Arrays.fill(data, (byte) 2);
    return initiator.write(10 * BLOCKS, 1, data);
  }

  /** The data of the long write has to be read while the later writes wait. */
  @Test
  void laterWritesInTheSameSessionWaitToo() throws Exception {
    try (RawInitiator one = RawInitiator.login(portal.address(), 1, "MaxBurstLength=" + BURST)) {
      sendPieces(one, longWrite(one, 0, 20 * BLOCKS), 1, 1);
      for (int i = 0; i < 8; i++) {
        one.send(overlapping(one));
      }
      assertThat(sendAll(one, 1).u8(3)).isZero();
      for (int i = 0; i < 8; i++) {
        assertThat(one.nextResponse().u8(3)).isZero();
      }
    }
    assertThat(disk.writes).hasSize(13);
    assertThat(disk.writes.subList(0, 5)).allMatch(write -> write.startsWith("1"));
  }

  @ParameterizedTest
  @ValueSource(ints = {TaskManagementRequest.ABORT_TASK, TaskManagementRequest.LOGICAL_UNIT_RESET})
  void anAbortEndsALongWriteBetweenPieces(int function) throws Exception {
    try (RawInitiator one = login(1);
        RawInitiator other = RawInitiator.login(portal.address(), 2)) {
      OutgoingPdu write = longWrite(one, 0, 20 * BLOCKS);
      sendPieces(one, write, 1, 2);
      IncomingPdu r2t = one.nextResponse();
      OutgoingPdu waits = overlapping(other);
      other.send(waits);

      assertThat(one.exchange(one.manage(function, write.tag())).u8(2)).isZero();
      send(one, r2t, 1); // This data was already in flight.

      IncomingPdu written = other.nextResponse();
      if (function == TaskManagementRequest.ABORT_TASK) {
        assertThat(written.u8(3)).isZero();
        assertThat(disk.writes).containsExactly("1 at 0", "1 at 4", "2 at 10");
      }
      // This command receives the unit attention for the reset.
      IncomingPdu _ = one.exchange(one.command("00 0000000000"));
      assertThat(one.exchange(one.read(0, 1)).bytes()).containsOnly(1);
      await().until(() -> portal.server.bytesInFlight() == 0);
    }
  }

  @Test
  void aDisconnectEndsALongWriteBetweenPieces() throws Exception {
    try (RawInitiator other = RawInitiator.login(portal.address(), 2)) {
      try (RawInitiator one = login(1)) {
        sendPieces(one, longWrite(one, 0, 20 * BLOCKS), 1, 2);
        other.send(overlapping(other));
      }
      assertThat(other.nextResponse().u8(3)).isZero();
    }
    assertThat(disk.writes).containsExactly("1 at 0", "1 at 4", "2 at 10");
    await().until(() -> portal.server.bytesInFlight() == 0);
  }

  /** Otherwise a host that has died would block the range for other initiators for a minute. */
  @Test
  void anInitiatorThatIsSilentBetweenPiecesIsDisconnected() throws Exception {
    try (RawInitiator silent = login(1)) {
      sendPieces(silent, longWrite(silent, 0, 20 * BLOCKS), 1, 2);
      await()
          .pollInterval(Duration.ofMillis(20))
          .until(() -> {
            clock.forward(Duration.ofMillis(500));
            return !portal.lost.isEmpty();
          });
      assertThat(portal.lost.take()).contains("has not answered a ping");
      silent.awaitClosed();
    }
    try (RawInitiator other = RawInitiator.login(portal.address(), 2)) {
      assertThat(other.exchange(overlapping(other)).u8(3)).isZero();
    }
  }

  /**
   * Data that was delayed in the network takes effect only after its initiator has responded again.
   */
  @Test
  void aDelayedPieceIsWrittenOnlyAfterTheInitiatorRespondsToAPing() throws Exception {
    try (RawInitiator one = login(1)) {
      sendPieces(one, longWrite(one, 0, 20 * BLOCKS), 1, 1);
      for (int burst = 1; burst < PIECE / BURST; burst++) {
        send(one, one.nextResponse(), 1);
      }
      IncomingPdu r2t = one.nextResponse();
      clock.forward(Duration.ofSeconds(5));
      send(one, r2t, 1);
      IncomingPdu ping = one.receive();
      assertThat(ping.opcode()).isEqualTo(PduConstants.NOP_IN);
      assertThat(disk.writes).hasSize(1);
      one.pong(ping);
      assertThat(sendAll(one, 1).u8(3)).isZero();
      assertThat(disk.writes).hasSize(5);
    }
  }

  /** The CDB specifies 64 MiB. */
  @Test
  void noMoreIsTransferredThanTheInitiatorExpects() throws Exception {
    int expected = 18 * MEBIBYTE + 512;
    int missing = 64 * MEBIBYTE - expected;
    try (RawInitiator one = login(1);
        RawInitiator other = RawInitiator.login(portal.address(), 2)) {
      one.send(longWrite(one, 0, 64 * BLOCKS).u32(20, expected));
      IncomingPdu written = sendAll(one, 1);
      assertThat(written.u8(3)).isZero();
      assertThat(written.u8(1)).isEqualTo(0x80 | PduConstants.OVERFLOW);
      assertThat(written.u32(44)).isEqualTo(missing);
      assertThat(disk.content[expected - 1]).isEqualTo((byte) 1);
      assertThat(disk.content[expected]).isZero();

      one.send(one.command("a8 00 00000000 00020000 00 00").u8(1, 0xc0).u32(20, expected));
      int read = 0;
      IncomingPdu data;
      do {
        data = one.nextResponse();
        read += data.data().remaining();
      } while ((data.u8(1) & PduConstants.WITH_STATUS) == 0);
      assertThat(read).isEqualTo(expected);
      assertThat(data.u8(1)).isEqualTo(0x80 | PduConstants.WITH_STATUS | PduConstants.OVERFLOW);
      assertThat(data.u32(44)).isEqualTo(missing);
      assertThat(other.exchange(overlapping(other)).u8(3))
          .as("overlapping commands are not blocked")
          .isZero();
    }
  }

  @Test
  void aWriteThatFailsReportsWhatItHasNotFetched() throws Exception {
    try (RawInitiator one = login(1)) {
      sendPieces(one, longWrite(one, 0, 20 * BLOCKS), 1, 1);
      disk.isFull = true;
      IncomingPdu failed = sendAll(one, 1);
      assertThat(failed.sense()).isEqualTo("7/2707");
      assertThat(failed.u8(1)).isEqualTo(0x80 | PduConstants.UNDERFLOW);
      assertThat(failed.u32(44)).isEqualTo(20 * MEBIBYTE - 2 * PIECE);
    }
  }

  @Test
  void lostDataOfALaterPieceEndsALongWrite() throws Exception {
    try (RawInitiator one = login(1);
        RawInitiator other = RawInitiator.login(portal.address(), 2)) {
      sendPieces(one, longWrite(one, 0, 20 * BLOCKS), 1, 1);
      IncomingPdu r2t = one.nextResponse();
      // The first data message is missing.
      one.send(RawInitiator.data(r2t, 1, r2t.u32(40), new byte[512]));
      IncomingPdu failed = sendAll(one, 1);
      assertThat(failed.sense()).isEqualTo("b/4705");
      assertThat(failed.u8(1)).isEqualTo(0x80 | PduConstants.UNDERFLOW);
      assertThat(failed.u32(44)).as("residual").isEqualTo(20 * MEBIBYTE - PIECE);
      assertThat(other.exchange(overlapping(other)).u8(3))
          .as("overlapping commands are not blocked")
          .isZero();
    }
  }
}
