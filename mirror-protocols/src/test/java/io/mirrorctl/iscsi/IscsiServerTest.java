package io.mirrorctl.iscsi;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.io.Closer;
import com.google.common.net.InetAddresses;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.iscsi.IscsiServer.TargetTraffic;
import io.mirrorctl.iscsi.RawInitiator.IncomingPdu;
import io.mirrorctl.iscsi.RawInitiator.OutgoingPdu;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.LunRecordReplica;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.NoOpLunStore;
import io.mirrorctl.scsi.state.SingleHeadLunAdmissionGate;
import java.io.IOException;
import java.net.NetworkInterface;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests commands and their data at the wire level. */
@Timeout(TestTimeout.SECONDS)
class IscsiServerTest {
  private final SimDisk disk = new SimDisk("disk", 16 << 20);
  private final TestPortal portal = TestPortal.of(disk);

  @AfterEach
  void stop() {
    portal.close();
  }

  private static byte[] random(int bytes) {
    byte[] data = new byte[bytes];
    new Random(bytes).nextBytes(data);
    return data;
  }

  @Test
  void returnsWhatWasWritten() throws Exception {
    byte[] data = random(8 * 512);
    try (RawInitiator initiator = RawInitiator.login(portal.address(), 1)) {
      IncomingPdu written = initiator.exchange(initiator.write(16, 8, data));
      assertThat(written.opcode()).isEqualTo(0x21);
      assertThat(written.u8(3)).isZero();
      assertThat(disk.peek(16 * 512, data.length)).isEqualTo(data);

      IncomingPdu read = initiator.exchange(initiator.read(16, 8));
      assertThat(read.opcode()).isEqualTo(0x25);
      assertThat(read.u8(1)).describedAs("final, with status").isEqualTo(0x81);
      assertThat(read.bytes()).isEqualTo(data);
      assertThat(portal.server.sessions())
          .singleElement()
          .satisfies(session -> {
            assertThat(session.target()).isEqualTo(TestPortal.TARGET);
            assertThat(session.writtenBytes()).isEqualTo(data.length);
          });
    }
    await().until(() -> portal.server.sessions().isEmpty());
    assertThat(portal.server.traffic())
        .containsExactly(
            Map.entry(TestPortal.TARGET, new TargetTraffic(3, data.length, data.length)));
  }

  @Tag("slow")
  @Test
  void acceptsMoreThan64SessionsByDefault() throws Exception {
    try (Closer all = Closer.create()) {
      for (int isid = 1; isid <= 65; isid++) {
        all.register(RawInitiator.login(portal.address(), isid));
      }
      assertThat(portal.server.sessions()).hasSize(65);
    }
  }

  @Test
  void servesOverIpv6AndAnnouncesThatAddress() throws Exception {
    HostPrerequisites.require(
        NetworkInterface.getByInetAddress(InetAddresses.forString("::1")) != null, "IPv6");
    IscsiConfig six = IscsiConfig.on(new Endpoint.Tcp("::1", 0));
    try (TestPortal other = TestPortal.of(disk, _ -> six, StallTolerantClock.env());
        RawInitiator initiator = RawInitiator.connect("::1", other.address())) {
      assertThat(initiator.tryLogin(1).u16(36)).isZero();
      OutgoingPdu question =
          new OutgoingPdu(0x44).u32(16, 77).u32(20, -1).data("SendTargets=\0".getBytes(UTF_8));
      assertThat(initiator.exchange(question).text()).contains("TargetAddress=[::1]:3260,1");
      assertThat(initiator.exchange(initiator.read(0, 1)).u8(3)).as("a new session").isEqualTo(2);
      assertThat(initiator.exchange(initiator.read(0, 1)).bytes()).hasSize(512);
    }
  }

  @Test
  void requestsDataInBursts() throws Exception {
    byte[] data = random(2048 * 512);
    try (RawInitiator initiator =
        RawInitiator.login(portal.address(), 1, "MaxBurstLength=524288", "ImmediateData=No")) {
      OutgoingPdu write = initiator.write(0, 2048, new byte[0]);
      initiator.send(write);
      for (int sequence = 0; sequence < 2; sequence++) {
        IncomingPdu ready = initiator.nextResponse();
        assertThat(ready.opcode()).isEqualTo(0x31);
        assertThat(ready.u32(36)).isEqualTo(sequence);
        assertThat(ready.u32(40)).isEqualTo(sequence << 19);
        assertThat(ready.u32(44)).isEqualTo(1 << 19);
        for (int part = 0; part < 4; part++) {
          int at = (sequence << 19) + (part << 17);
          initiator.send(
              RawInitiator.data(ready, part, at, Arrays.copyOfRange(data, at, at + (1 << 17)))
                  .u8(1, part == 3 ? 0x80 : 0));
        }
      }
      IncomingPdu written = initiator.nextResponse();
      assertThat(written.tag()).isEqualTo(write.tag());
      assertThat(written.u8(3)).isZero();
    }
    assertThat(disk.peek(0, data.length)).isEqualTo(data);
  }

  /** Such an initiator assumes a different block size than the logical unit would write. */
  @Test
  void aWriteSameWithMoreThanOneBlockOfDataIsRefused() throws Exception {
    try (RawInitiator initiator = RawInitiator.login(portal.address(), 1)) {
      String writeSame = "93 00 0000000000000000 00000008 00 00";
      for (int blocks = 1; blocks <= 2; blocks++) {
        byte[] data = random(blocks * 512);
        IncomingPdu answer =
            initiator.exchange(
                initiator.command(writeSame).u8(1, 0xa0).u32(20, data.length).data(data));
        assertThat(answer.u8(3)).isEqualTo(blocks == 1 ? 0 : 2);
      }
    }
    byte[] block = random(512);
    assertThat(disk.peek(7 * 512, 512)).isEqualTo(block);
  }

  /** One of two messages has a wrong sequence number or offset. */
  @ParameterizedTest
  @CsvSource({"0, 0, 0, 512", "27, 0, 1, 512", "-1, 0, 0, 512", "1, 512, 0, 0", "0, 0, 1, 0"})
  void aWriteWhoseDataHasAGapFailsAndTheConnectionStaysOpen(
      int firstNumber, int firstOffset, int secondNumber, int secondOffset) throws Exception {
    try (RawInitiator initiator = RawInitiator.login(portal.address(), 1, "ImmediateData=No")) {
      initiator.send(initiator.write(0, 2, new byte[0]));
      IncomingPdu ready = initiator.nextResponse();
      initiator.send(
          RawInitiator.data(ready, firstNumber, firstOffset, random(512)).u8(1, 0),
          RawInitiator.data(ready, secondNumber, secondOffset, random(512)));

      IncomingPdu answer = initiator.nextResponse();
      assertThat(answer.opcode()).isEqualTo(0x21);
      assertThat(answer.sense()).isEqualTo("b/4705");
      assertThat(disk.peek(0, 1024)).containsOnly(0);
      assertThat(initiator.exchange(initiator.command("00 00000000 00")).u8(3)).isZero();
    }
  }

  @Test
  void aLongReadComesInSegmentsAndBursts() throws Exception {
    int blocks = 4096;
    disk.write(0, ByteBuffer.wrap(random(blocks * 512)));
    try (RawInitiator initiator =
        RawInitiator.login(
            portal.address(), 1, "MaxRecvDataSegmentLength=3072", "MaxBurstLength=8192")) {
      initiator.send(initiator.read(0, blocks));
      ByteBuffer all = ByteBuffer.allocate(blocks * 512);
      IncomingPdu part;
      int number = 0;
      do {
        part = initiator.nextResponse();
        assertThat(part.u32(36)).isEqualTo(number++);
        assertThat(part.u32(40)).isEqualTo(all.position());
        all.put(part.bytes());
        assertThat((part.u8(1) & 0x80) != 0).isEqualTo(all.position() % 8192 == 0);
      } while ((part.u8(1) & 1) == 0);
      assertThat(all.array()).isEqualTo(random(blocks * 512));
    }
  }

  @Test
  void acceptsUnsolicitedData() throws Exception {
    byte[] data = random(64 * 512);
    try (RawInitiator initiator =
        RawInitiator.login(
            portal.address(), 1, "InitialR2T=No", "FirstBurstLength=16384", "ImmediateData=Yes")) {
      OutgoingPdu write = initiator.write(0, 64, Arrays.copyOf(data, 4096)).u8(1, 0x20);
      OutgoingPdu more =
          new OutgoingPdu(0x05)
              .u32(16, write.tag())
              .u32(20, -1)
              .u32(40, 4096)
              .data(Arrays.copyOfRange(data, 4096, 16384));
      initiator.send(write, more);
      IncomingPdu ready = initiator.nextResponse();
      assertThat(ready.u32(40)).isEqualTo(16384);
      assertThat(ready.u32(44)).isEqualTo(16384);
      initiator.send(
          RawInitiator.data(ready, 0, 16384, Arrays.copyOfRange(data, 16384, data.length)));
      assertThat(initiator.nextResponse().u8(3)).isZero();
    }
    assertThat(disk.peek(0, data.length)).isEqualTo(data);
  }

  @Test
  void digestsProtectBothDirections() throws Exception {
    byte[] data = random(512);
    String[] digests = {"HeaderDigest=CRC32C", "DataDigest=CRC32C"};
    try (RawInitiator initiator = RawInitiator.login(portal.address(), 1, digests)) {
      assertThat(initiator.exchange(initiator.write(0, 1, data)).u8(3)).isZero();
      assertThat(initiator.exchange(initiator.read(0, 1)).bytes()).isEqualTo(data);

      initiator.send(initiator.write(0, 1, new byte[512]).withWrongDataDigest());
      IncomingPdu rejection = initiator.nextResponse();
      assertThat(rejection.opcode()).isEqualTo(0x3f);
      assertThat(rejection.u8(2)).describedAs("data digest error").isEqualTo(2);
      assertThat(rejection.bytes()).hasSize(48);
      assertThat(initiator.nextResponse().sense()).isEqualTo("b/4705");
      assertThat(initiator.exchange(initiator.read(0, 1)).bytes()).isEqualTo(data);

      initiator.send(initiator.read(0, 1).withWrongHeaderDigest());
      initiator.awaitClosed();
    }
  }

  /** Otherwise the replies to an initiator that reads nothing would fill the memory. */
  @Test
  void damagedDataOfAWriteIsReportedOnce() throws Exception {
    String[] keys = {"DataDigest=CRC32C", "InitialR2T=No"};
    try (RawInitiator initiator = RawInitiator.login(portal.address(), 1, keys)) {
      OutgoingPdu write = initiator.write(0, 1, new byte[0]).u8(1, 0x20);
      initiator.send(write);
      for (int i = 0; i < 128; i++) {
        OutgoingPdu part =
            new OutgoingPdu(0x05).u32(16, write.tag()).u32(20, -1).u32(36, i).u32(40, 4 * i);
        initiator.send(part.u8(1, i == 127 ? 0x80 : 0).data(new byte[4]).withWrongDataDigest());
      }
      assertThat(initiator.nextResponse().opcode()).isEqualTo(PduConstants.REJECT);
      assertThat(initiator.nextResponse().sense()).isEqualTo("b/4705");
    }
  }

  @Test
  void respondsToUnsupportedRequests() throws Exception {
    try (RawInitiator initiator = RawInitiator.login(portal.address(), 1)) {
      initiator.send(new OutgoingPdu(0x50).u32(16, 5));
      IncomingPdu rejection = initiator.nextResponse();
      assertThat(rejection.opcode()).isEqualTo(0x3f);
      assertThat(rejection.u8(2)).describedAs("not supported").isEqualTo(5);

      OutgoingPdu bothWays = initiator.read(0, 1).u8(1, 0xe0);
      assertThat(initiator.exchange(bothWays).sense()).isEqualTo("5/2400");

      byte[] text = {1, 2, 3};
      IncomingPdu echo =
          initiator.exchange(new OutgoingPdu(0x40).u32(16, 77).u32(20, -1).data(text));
      assertThat(echo.opcode()).isEqualTo(0x20);
      assertThat(echo.bytes()).isEqualTo(text);
    }
  }

  @Test
  void pdusRespectARenegotiatedMaxRecvDataSegmentLength() throws Exception {
    try (RawInitiator initiator = RawInitiator.login(portal.address(), 1)) {
      byte[] less = "MaxRecvDataSegmentLength=512\0".getBytes(UTF_8);
      OutgoingPdu text = new OutgoingPdu(0x44).u32(16, 76).u32(20, -1).data(less);
      assertThat(initiator.exchange(text).opcode()).isEqualTo(0x24);
      OutgoingPdu ping = new OutgoingPdu(0x40).u32(16, 77).u32(20, -1).data(new byte[1000]);
      assertThat(initiator.exchange(ping).bytes()).hasSize(512);
      assertThat(initiator.exchange(initiator.read(0, 2)).bytes()).hasSize(512);
    }
  }

  @Test
  void commandsOutsideTheWindowAreIgnored() throws Exception {
    try (RawInitiator initiator = RawInitiator.login(portal.address(), 1)) {
      IncomingPdu first = initiator.exchange(initiator.read(0, 1));
      int next = initiator.commandNumber();
      assertThat(first.u32(28)).isEqualTo(next);
      assertThat(first.u32(32)).isEqualTo(next + 127);
      initiator.send(
          new OutgoingPdu(0x01).u32(16, 900).u32(24, next + 128),
          new OutgoingPdu(0x01).u32(24, next - 1));
      assertThat(initiator.exchange(initiator.read(0, 1)).u32(28)).isEqualTo(next + 1);
    }
  }

  /**
   * Each command needs 256 KiB of a total of 768 KiB. The first commands get their memory, and the
   * rest wait.
   */
  @Test
  void commandsWaitForMemoryAndTheirDataIsRead() throws Exception {
    int commands = 90;
    int blocks = 512;
    try (TestPortal small =
            TestPortal.of(
                disk, config -> config.withLimits(4, 4, 1 << 20), StallTolerantClock.env());
        RawInitiator initiator = RawInitiator.login(small.address(), 1, "ImmediateData=Yes")) {
      Map<Integer, Integer> places = new HashMap<>();
      for (int i = 0; i < commands; i++) {
        boolean reads = i % 3 == 0;
        int block = i % 32 * blocks;
        OutgoingPdu command =
            reads ? initiator.read(block, blocks) : initiator.write(block, blocks, new byte[512]);
        places.put(command.tag(), i);
        initiator.send(command);
      }
      while (!places.isEmpty()) {
        IncomingPdu answer = initiator.nextResponse();
        if (answer.opcode() == PduConstants.R2T) {
          int length = answer.u32(44);
          initiator.send(RawInitiator.data(answer, 0, answer.u32(40), new byte[length]));
        } else if (answer.opcode() == PduConstants.RESPONSE || (answer.u8(1) & 1) != 0) {
          assertThat(answer.u8(3)).isZero();
          assertThat(places.remove(answer.tag())).isNotNull();
        }
      }
    }
  }

  @Test
  void anInitiatorsHoldsAreReleasedBeforeItsLogoutIsAnswered() throws Exception {
    String reserve = "16 00 000000 00";
    try (RawInitiator other = RawInitiator.login(portal.address(), 1)) {
      for (int isid = 2; isid < 50; isid++) {
        try (RawInitiator initiator = RawInitiator.login(portal.address(), isid)) {
          assertThat(initiator.exchange(initiator.command(reserve)).u8(3)).isZero();
          assertThat(other.exchange(other.command(reserve)).u8(3)).isEqualTo(0x18);
          assertThat(initiator.exchange(initiator.logout()).opcode()).isEqualTo(0x26);

          assertThat(other.exchange(other.command(reserve)).u8(3)).isZero();
          assertThat(other.exchange(other.command("17 00 000000 00")).u8(3)).isZero();
        }
      }
    }
  }

  /**
   * Returns a state that behaves as with two heads: a change takes time, and the end of a session
   * does not wait for it.
   */
  private static LunRecordAccessor slowToEnd(Env env) throws IOException {
    return endingAs(env, free -> later(free));
  }

  private static CompletableFuture<Void> later(Runnable task) {
    return CompletableFuture.runAsync(
        task, CompletableFuture.delayedExecutor(20, TimeUnit.MILLISECONDS));
  }

  /**
   * Returns a state that ends sessions with the test's function, which receives the action that
   * releases their holds.
   */
  private static LunRecordAccessor endingAs(
      Env env, Function<Runnable, CompletableFuture<Void>> end) throws IOException {
    var copy = new LunRecordReplica(new NoOpLunStore(), 1, env);
    var gate = new SingleHeadLunAdmissionGate(copy);
    gate.start(_ -> {});
    return new LunRecordAccessor(copy, gate) {
      @Override
      public CompletableFuture<Void> onSessionEnded(NexusSession session) {
        return end.apply(() -> super.onSessionEnded(session).join());
      }
    };
  }

  @Test
  void holdsAreReleasedBeforeTheLogoutResponseEvenIfCleanupIsAsynchronous() throws Exception {
    Env env = StallTolerantClock.env();
    var target = new ScsiTarget(TestPortal.TARGET);
    var state = slowToEnd(env);
    target.map(0, new LogicalUnit(new SimDisk("disk", 1 << 20), TestPortal.PROPERTIES, state, env));
    try (TestPortal shared = TestPortal.of(target, env);
        RawInitiator other = RawInitiator.login(shared.address(), 1);
        RawInitiator initiator = RawInitiator.login(shared.address(), 2)) {
      String reserve = "16 00 000000 00";
      assertThat(initiator.exchange(initiator.command(reserve)).u8(3)).isZero();
      assertThat(initiator.exchange(initiator.logout()).opcode())
          .isEqualTo(PduConstants.LOGOUT_RESPONSE);

      assertThat(other.exchange(other.command(reserve)).u8(3)).isZero();
    }
  }

  @Test
  void anInitiatorsHoldsAreReleasedWhenItReconnectsEvenIfThatTakesTime() throws Exception {
    Env env = StallTolerantClock.env();
    var target = new ScsiTarget(TestPortal.TARGET);
    var state = slowToEnd(env);
    target.map(0, new LogicalUnit(new SimDisk("disk", 1 << 20), TestPortal.PROPERTIES, state, env));
    try (TestPortal shared = TestPortal.of(target, env)) {
      for (int isid = 1; isid < 10; isid++) {
        try (RawInitiator initiator = RawInitiator.login(shared.address(), isid)) {
          assertThat(initiator.exchange(initiator.command("16 00 000000 00")).u8(3)).isZero();
        }
      }
    }
  }

  /** Otherwise the initiator would be refused permanently, and the server would never stop. */
  @Test
  void anInitiatorCanReconnectEvenIfItsHoldsCannotBeReleased() throws Exception {
    Env env = StallTolerantClock.env();
    Runnable failure =
        () -> {
          throw new OutOfMemoryError("planted");
        };
    List<Function<Runnable, CompletableFuture<Void>>> ends =
        List.of(
            _ -> later(failure),
            _ -> {
              failure.run();
              return later(failure);
            });
    for (var end : ends) {
      var target = new ScsiTarget(TestPortal.TARGET);
      var state = endingAs(env, end);
      target.map(
          0, new LogicalUnit(new SimDisk("disk", 1 << 20), TestPortal.PROPERTIES, state, env));
      try (TestPortal shared = TestPortal.of(target, env)) {
        for (int i = 0; i < 3; i++) {
          try (RawInitiator initiator = RawInitiator.login(shared.address(), 1)) {
            assertThat(initiator.exchange(initiator.command("00 00 000000 00")).opcode())
                .isEqualTo(PduConstants.RESPONSE);
          }
        }
      }
    }
  }

  @Test
  void anInitiatorsHoldsAreReleasedWhenItLogsInOnAnotherConnection() throws Exception {
    String reserve = "16 00 000000 00";
    for (int isid = 1; isid < 100; isid++) {
      try (RawInitiator initiator = RawInitiator.login(portal.address(), isid)) {
        assertThat(initiator.exchange(initiator.command(reserve)).u8(3)).isZero();
      }
    }
  }
}
