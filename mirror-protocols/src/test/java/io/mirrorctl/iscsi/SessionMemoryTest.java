package io.mirrorctl.iscsi;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.iscsi.RawInitiator.IncomingPdu;
import io.mirrorctl.iscsi.RawInitiator.OutgoingPdu;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/**
 * Tests that the memory for command data stays bounded under any load, and that no command is
 * refused.
 */
@Timeout(TestTimeout.SECONDS)
class SessionMemoryTest {
  private static final int MEBIBYTE = 1 << 20;
  private static final int LIMIT = 32 * MEBIBYTE;
  private static final int BLOCKS = MEBIBYTE / 512;

  private final SimDisk disk = new SimDisk("disk", 32 << 20);
  private final ShiftedClock clock = new ShiftedClock();
  private final TestPortal portal = TestPortal.of(disk, config -> config, clock.env());

  @AfterEach
  void close() {
    portal.close();
  }

  @Test
  void registrationsSucceedWhileWritesExhaustTheMemoryBudget() throws Exception {
    List<RawInitiator> greedy = new ArrayList<>();
    try (RawInitiator other = RawInitiator.login(portal.address(), 99, "ImmediateData=No")) {
      for (int isid = 1; isid <= 8; isid++) {
        RawInitiator one = RawInitiator.login(portal.address(), isid, "ImmediateData=No");
        greedy.add(one);
        for (int i = 0; i < 32; i++) {
          one.send(one.write(i * BLOCKS, BLOCKS, new byte[0]));
        }
        assertThat(one.nextResponse().opcode()).isEqualTo(PduConstants.R2T);
      }
      await().until(() -> portal.server.bytesInFlight() >= LIMIT / 2);

      for (RawInitiator one : List.of(other, greedy.getFirst())) {
        register(one);
      }
      assertThat(portal.server.bytesInFlight()).isLessThanOrEqualTo(LIMIT);
    } finally {
      for (RawInitiator one : greedy) {
        one.close();
      }
    }
  }

  /**
   * Sends PERSISTENT RESERVE OUT, REGISTER AND IGNORE EXISTING KEY, with its parameters as
   * solicited data.
   */
  private static void register(RawInitiator initiator) throws Exception {
    OutgoingPdu register =
        initiator.command("5f 06 00 00 00 00000018 00").u8(1, 0xa0).u32(20, 24).data(new byte[0]);
    initiator.send(register);
    IncomingPdu answer = initiator.nextResponse();
    while (answer.tag() != register.tag()) {
      answer = initiator.nextResponse(); // The target has requested the data of a write.
    }
    assertThat(answer.opcode()).isEqualTo(PduConstants.R2T);
    byte[] key = new byte[24];
    key[15] = 1;
    initiator.send(RawInitiator.data(answer, 0, 0, key));
    do {
      answer = initiator.nextResponse();
    } while (answer.tag() != register.tag());
    assertThat(answer.u8(3)).isZero();
  }

  /** The initiator reuses its tag, and relies on receiving nothing for the old task. */
  @ParameterizedTest
  @CsvSource({"1", "2", "4", "5", "6"})
  void aReadThatWaitsForMemoryHasEndedWhenItsAbortCompletes(int function) throws Exception {
    List<RawInitiator> greedy = new ArrayList<>();
    try (RawInitiator one = RawInitiator.login(portal.address(), 99)) {
      for (int isid = 1; isid <= 3; isid++) {
        RawInitiator other = RawInitiator.login(portal.address(), isid, "ImmediateData=No");
        greedy.add(other);
        for (int i = 0; i < 8; i++) {
          assertThat(other.exchange(other.write(i * BLOCKS, BLOCKS, new byte[0])).opcode())
              .isEqualTo(PduConstants.R2T);
        }
      }
      OutgoingPdu read = one.read(0, 2 * BLOCKS);
      OutgoingPdu abort = one.manage(function, read.tag());
      one.send(read, abort);
      IncomingPdu aborted = one.nextResponse();
      assertThat(aborted.tag()).isEqualTo(abort.tag());
      assertThat(aborted.u8(2)).isZero();

      IncomingPdu answer = one.exchange(one.command("00 0000000000").u32(16, read.tag()));
      assertThat(answer.opcode()).isEqualTo(PduConstants.RESPONSE);

      clock.forward(Duration.ofSeconds(26));
      for (RawInitiator other : greedy) {
        other.close();
      }
      await().until(() -> portal.server.bytesInFlight() == 0);
      assertThat(one.exchange(one.command("00 0000000000")).opcode())
          .isEqualTo(PduConstants.RESPONSE);
    } finally {
      for (RawInitiator other : greedy) {
        other.close();
      }
    }
  }

  /** The memory limit also leaves room for the unsolicited data of the waiting writes. */
  @Tag("slow")
  @Test
  void noWriteIsRefusedBecauseOthersHoldTheMemory() throws Exception {
    byte[] data = new byte[32 * MEBIBYTE];
    new Random(1).nextBytes(data);
    int sessions = 3;
    List<RawInitiator> all = new ArrayList<>();
    Map<Integer, Integer> places = new HashMap<>();
    try {
      for (int isid = 1; isid <= sessions; isid++) {
        all.add(
            RawInitiator.login(
                portal.address(), isid, "ImmediateData=Yes", "FirstBurstLength=262144"));
      }
      for (RawInitiator one : all) {
        for (int i = 0; i < 96; i++) {
          int at = i % 32 * MEBIBYTE;
          byte[] first = Arrays.copyOfRange(data, at, at + one.firstBurst());
          OutgoingPdu write = one.write(i % 32 * BLOCKS, BLOCKS, first);
          places.put(write.tag(), at);
          one.send(write);
        }
      }
      for (RawInitiator one : all) {
        for (int left = 96; left > 0; ) {
          IncomingPdu answer = one.nextResponse();
          if (answer.opcode() == PduConstants.R2T) {
            sendAll(one, answer, data, places.get(answer.tag()));
          } else {
            assertThat(answer.u8(3)).describedAs("status").isZero();
            left--;
          }
        }
      }
    } finally {
      for (RawInitiator one : all) {
        one.close();
      }
    }
    assertThat(disk.peek(0, data.length)).isEqualTo(data);
  }

  private static void sendAll(RawInitiator to, IncomingPdu ready, byte[] data, int command)
      throws Exception {
    int from = ready.u32(40);
    int end = from + ready.u32(44);
    int longest = IscsiOperationalParameters.TARGET_SEGMENT_BYTES;
    for (int number = 0, at = from; at < end; number++, at += longest) {
      int next = Math.min(end, at + longest);
      byte[] part = Arrays.copyOfRange(data, command + at, command + next);
      to.send(RawInitiator.data(ready, number, at, part).u8(1, next == end ? 0x80 : 0));
    }
  }
}
