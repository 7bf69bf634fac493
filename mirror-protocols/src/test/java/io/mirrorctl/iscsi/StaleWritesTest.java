package io.mirrorctl.iscsi;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.iscsi.RawInitiator.IncomingPdu;
import io.mirrorctl.iscsi.RawInitiator.OutgoingPdu;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * Tests that a write that was delayed while its initiator abandoned the connection does not
 * overwrite newer writes that arrived on another connection.
 */
@Timeout(TestTimeout.SECONDS)
class StaleWritesTest {
  private static final int SECTOR = 512;

  private final ShiftedClock clock = new ShiftedClock();
  private final SimDisk disk = new SimDisk("disk", 1 << 20);
  private final QueueingDevice queued = new QueueingDevice(disk);
  private final TestPortal portal = TestPortal.of(queued, config -> config, clock.env());

  @AfterEach
  void stop() {
    queued.turn.countDown();
    portal.close();
  }

  /**
   * A device whose writes to the first sector wait in a queue, as an array's writes wait for a
   * range lock.
   */
  static final class QueueingDevice extends ForwardingDevice {
    final CountDownLatch waiting = new CountDownLatch(1);
    final CountDownLatch turn = new CountDownLatch(1);
    volatile boolean queues;

    QueueingDevice(BlockDevice device) {
      super(device);
    }

    @Override
    public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
      if (queues) {
        queues = false; // Later writes arrive through another head and find the range free.
        waiting.countDown();
        try {
          turn.await();
        } catch (InterruptedException e) {
          throw new IOException(e);
        }
      }
      ClientLivenessCheck.check();
      super.write(offset, from, options);
    }
  }

  private static byte[] filled(int value) {
    byte[] data = new byte[SECTOR];
    Arrays.fill(data, (byte) value);
    return data;
  }

  /**
   * The initiator's network is cut, and the data that it had sent arrives when the network is
   * restored.
   */
  @Test
  void dataThatWasDelayedInTheNetworkIsNotWritten() throws Exception {
    try (RawInitiator cut = RawInitiator.login(portal.address(), 1, "ImmediateData=No");
        RawInitiator other = RawInitiator.login(portal.address(), 2)) {
      cut.send(cut.write(0, 1, new byte[0]));
      IncomingPdu ready = cut.nextResponse();
      clock.forward(Duration.ofSeconds(5));
      assertThat(other.exchange(other.write(0, 1, filled(2))).u8(3)).isZero();
      cut.send(RawInitiator.data(ready, 0, 0, filled(1)));
      IncomingPdu ping = cut.receive();
      assertThat(ping.opcode()).isEqualTo(PduConstants.NOP_IN);
      clock.forward(Duration.ofSeconds(10));
      cut.awaitClosed();
    }
    assertThat(disk.peek(0, SECTOR)).containsOnly(2);
    assertThat(disk.count(SimOperation.Kind.WRITE)).isEqualTo(1);
  }

  @Test
  void aWriteThatWaitedForItsRangeIsNotWritten() throws Exception {
    queued.queues = true;
    try (RawInitiator frozen = RawInitiator.login(portal.address(), 1);
        RawInitiator other = RawInitiator.login(portal.address(), 2)) {
      frozen.send(frozen.write(0, 1, filled(1)));
      queued.waiting.await();
      clock.forward(Duration.ofSeconds(5));
      assertThat(other.exchange(other.write(0, 1, filled(2))).u8(3)).isZero();
      queued.turn.countDown();
      assertThat(frozen.receive().opcode()).isEqualTo(PduConstants.NOP_IN);
      clock.forward(Duration.ofSeconds(10));
      frozen.awaitClosed();
    }
    assertThat(disk.peek(0, SECTOR)).containsOnly(2);
  }

  /**
   * The initiator fails its requests 5 s after its connection broke, which happened just after a
   * ping.
   */
  @Test
  void aWriteDoesNotStartWhenItsInitiatorIsAboutToFailOver() throws Exception {
    queued.queues = true;
    try (RawInitiator cut = RawInitiator.login(portal.address(), 1);
        RawInitiator other = RawInitiator.login(portal.address(), 2)) {
      cut.send(cut.write(0, 1, filled(1)));
      queued.waiting.await();
      clock.forward(Duration.ofSeconds(1));
      IncomingPdu ping = cut.receive();
      assertThat(ping.opcode()).isEqualTo(PduConstants.NOP_IN);
      cut.pong(ping);
      clock.forward(Duration.ofMillis(4100));
      queued.turn.countDown();
      assertThat(cut.receive().opcode()).as("it is queried first").isEqualTo(PduConstants.NOP_IN);
      clock.forward(Duration.ofMillis(900));
      for (int newer = 2; newer <= 3; newer++) {
        assertThat(other.exchange(other.write(0, 1, filled(newer))).u8(3)).isZero();
      }
      clock.forward(Duration.ofSeconds(10));
      cut.awaitClosed();
    }
    assertThat(disk.peek(0, SECTOR)).containsOnly(3);
    assertThat(disk.count(SimOperation.Kind.WRITE)).as("the old one has not begun").isEqualTo(2);
  }

  @Test
  void theWriteOfAResponsiveInitiatorIsExecuted() throws Exception {
    queued.queues = true;
    try (RawInitiator slow = RawInitiator.login(portal.address(), 1)) {
      OutgoingPdu write = slow.write(0, 1, filled(1));
      slow.send(write);
      queued.waiting.await();
      clock.forward(Duration.ofSeconds(5));
      queued.turn.countDown();
      IncomingPdu written = slow.nextResponse(); // Pings are answered in the meantime.
      assertThat(written.tag()).isEqualTo(write.tag());
      assertThat(written.u8(3)).isZero();
    }
    assertThat(disk.peek(0, SECTOR)).containsOnly(1);
  }

  /** Firmware that boots over iSCSI does not answer pings. */
  @Test
  void solicitedDataProvesLivenessLikeAPingResponse() throws Exception {
    try (RawInitiator firmware = RawInitiator.login(portal.address(), 1, "ImmediateData=No")) {
      for (int value = 1; value <= 3; value++) {
        clock.forward(Duration.ofSeconds(6));
        firmware.send(firmware.write(0, 1, new byte[0]));
        IncomingPdu ready = receiveNoPing(firmware);
        firmware.send(RawInitiator.data(ready, 0, 0, filled(value)));
        assertThat(receiveNoPing(firmware).u8(3)).isZero();
        assertThat(disk.peek(0, SECTOR)).containsOnly(value);
      }
    }
  }

  @Test
  void aWaitingWriteContinuesWhenTheNextWriteProvesLiveness() throws Exception {
    try (RawInitiator firmware = RawInitiator.login(portal.address(), 1, "ImmediateData=No")) {
      firmware.send(firmware.write(0, 1, new byte[0]));
      IncomingPdu first = receiveNoPing(firmware);
      clock.forward(Duration.ofSeconds(6));
      firmware.send(RawInitiator.data(first, 0, 0, filled(1)));
      firmware.send(firmware.write(1, 1, new byte[0]));
      firmware.send(RawInitiator.data(receiveNoPing(firmware), 0, 0, filled(2)));
      assertThat(receiveNoPing(firmware).u8(3)).isZero();
      assertThat(receiveNoPing(firmware).u8(3)).isZero();
      assertThat(disk.peek(0, SECTOR)).containsOnly(1);
      assertThat(disk.peek(SECTOR, SECTOR)).containsOnly(2);
    }
  }

  /** libiscsi 1.19 would drop its connection. */
  @Test
  void aPingWaitsForDataInFlightButNoLongerThanALease() throws Exception {
    try (RawInitiator host = RawInitiator.login(portal.address(), 1)) {
      clock.forward(Duration.ofSeconds(6));
      host.send(host.write(0, 1, new byte[0]));
      assertThat(receiveNoPing(host).opcode()).isEqualTo(PduConstants.R2T);
      OutgoingPdu unproven = host.write(1, 1, filled(2));
      host.send(unproven);
      OutgoingPdu later = host.command("00 00000000 00");
      host.send(later);
      assertThat(host.receive().tag()).as("no ping before this response").isEqualTo(later.tag());

      clock.forward(InitiatorLivenessLease.DURATION);

      assertThat(host.nextResponse().tag()).as("after a ping").isEqualTo(unproven.tag());
      assertThat(disk.peek(SECTOR, SECTOR)).containsOnly(2);
    }
  }

  private static IncomingPdu receiveNoPing(RawInitiator firmware) throws IOException {
    IncomingPdu received = firmware.receive();
    while (received.opcode() == PduConstants.NOP_IN) {
      received = firmware.receive();
    }
    return received;
  }

  @Test
  void aWriteThatHasWaitedForTooLongEndsWithBusy() throws Exception {
    queued.queues = true;
    try (RawInitiator patient = RawInitiator.login(portal.address(), 1)) {
      patient.send(patient.write(0, 1, filled(1)));
      queued.waiting.await();
      clock.forward(Duration.ofSeconds(26));
      queued.turn.countDown();
      assertThat(patient.nextResponse().u8(3)).isEqualTo(8);
    }
    assertThat(disk.count(SimOperation.Kind.WRITE)).isZero();
  }

  /** The connection is pinged on behalf of the command, whose age matters only until it starts. */
  @Test
  void aLongCommandContinuesForAsLongAsItTakes() throws Exception {
    var large = new SimDisk("large", 16 << 20);
    large.setHook(operation -> {
      if (operation.kind() == SimOperation.Kind.WRITE) {
        clock.forward(Duration.ofSeconds(5));
        awaitLease();
      }
    });
    try (TestPortal other = TestPortal.of(large, config -> config, clock.env());
        RawInitiator only = RawInitiator.login(other.address(), 1)) {
      OutgoingPdu same = only.command("93 00 0000000000000000 00003000 00 00").u8(1, 0xa0);
      assertThat(only.exchange(same.u32(20, SECTOR).data(filled(7))).u8(3)).isZero();
    }
    assertThat(large.count(SimOperation.Kind.WRITE)).isEqualTo(6);
    assertThat(large.peek((6 << 20) - SECTOR, SECTOR)).containsOnly(7);
  }

  /** Waits for the length of a lease, or for as long as a ping may take on an idle machine. */
  private static void awaitLease() throws IOException {
    for (int attemptsLeft = 1000; ; attemptsLeft--) {
      try {
        ClientLivenessCheck.check();
        return;
      } catch (ClientLivenessCheck.ExpiredException e) {
        if (attemptsLeft == 0) {
          throw e;
        }
        LockSupport.parkNanos(10_000_000);
      }
    }
  }

  /** While a write waits for the answer to a ping, the initiator may no longer fill its buffer. */
  @Test
  void noDataIsAcceptedAfterTheEndOfUnsolicitedData() throws Exception {
    try (RawInitiator hasty = RawInitiator.login(portal.address(), 1, "InitialR2T=No")) {
      OutgoingPdu write = hasty.write(0, 1, new byte[0]).u8(1, 0x20);
      hasty.send(write);
      clock.forward(Duration.ofSeconds(5));
      OutgoingPdu all = new OutgoingPdu(0x05).u32(16, write.tag()).u32(20, -1).data(filled(1));
      OutgoingPdu nothing =
          new OutgoingPdu(0x05).u32(16, write.tag()).u32(20, -1).u32(36, 1).u32(40, SECTOR);
      hasty.send(all, nothing);
      assertThatThrownBy(hasty::nextResponse).isInstanceOf(IOException.class);
    }
    assertThat(portal.lost.take()).contains("data that was not requested");
    assertThat(disk.count(SimOperation.Kind.WRITE)).isZero();
  }

  @Test
  void anIdleInitiatorIsNotDisconnected() throws Exception {
    try (RawInitiator idle = RawInitiator.login(portal.address(), 1)) {
      assertThat(idle.exchange(idle.read(0, 1)).bytes()).containsOnly(0);
      clock.forward(Duration.ofSeconds(2));
      assertThat(idle.receive().opcode()).describedAs("a ping behind the read").isEqualTo(0x20);
      clock.forward(Duration.ofMinutes(5)); // The ping is not answered during this time.
      assertThat(idle.exchange(idle.write(0, 1, filled(1))).u8(3)).isZero();
    }
  }
}
