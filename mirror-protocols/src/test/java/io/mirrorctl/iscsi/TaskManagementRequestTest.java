package io.mirrorctl.iscsi;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.iscsi.RawInitiator.IncomingPdu;
import io.mirrorctl.iscsi.RawInitiator.OutgoingPdu;
import java.io.IOException;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/**
 * Tests task management. An aborted task has no further effect, and every other task gets a
 * response.
 */
@Timeout(TestTimeout.SECONDS)
class TaskManagementRequestTest {
  private static final String TEST_UNIT_READY = "00 0000000000";

  private final SimDisk disk = new SimDisk("disk", 1 << 20);
  private final TestPortal portal = TestPortal.of(disk);
  private final CountDownLatch writing = new CountDownLatch(1);
  private final CountDownLatch thaw = new CountDownLatch(1);
  private RawInitiator initiator;

  @BeforeEach
  void login() throws IOException {
    initiator = RawInitiator.login(portal.address(), 1, "ImmediateData=Yes");
  }

  @AfterEach
  void stop() throws IOException {
    thaw.countDown();
    initiator.close();
    portal.close();
  }

  private void holdWrites() {
    disk.setHook(operation -> {
      if (operation.kind() == SimOperation.Kind.WRITE) {
        writing.countDown();
        Uninterruptibles.awaitUninterruptibly(thaw);
      }
    });
  }

  private int manage(int function, int referenced) throws IOException {
    IncomingPdu answer = initiator.exchange(initiator.manage(function, referenced));
    assertThat(answer.opcode()).isEqualTo(PduConstants.MANAGEMENT_RESPONSE);
    return answer.u8(2);
  }

  private void assertAnswers() throws IOException {
    // This command receives the unit attention for the reset, if there was one.
    initiator.exchange(initiator.command(TEST_UNIT_READY));
    assertThat(initiator.exchange(initiator.command(TEST_UNIT_READY)).u8(3)).isZero();
  }

  @ParameterizedTest
  @CsvSource({"1", "2", "4", "5", "6"})
  void aTaskAtTheDeviceHasEndedWhenTheResponseArrives(int function) throws Exception {
    holdWrites();
    OutgoingPdu write = initiator.write(0, 1, new byte[512]);
    initiator.send(write);
    writing.await();
    OutgoingPdu abort = initiator.manage(function, write.tag());
    OutgoingPdu behind = initiator.command(TEST_UNIT_READY);
    initiator.send(abort, behind);
    assertThat(initiator.nextResponse().tag())
        .describedAs("not ended by it")
        .isEqualTo(behind.tag());
    thaw.countDown();
    IncomingPdu answer = initiator.nextResponse();
    assertThat(answer.tag()).isEqualTo(abort.tag());
    assertThat(answer.u8(2)).isZero();
    assertThat(disk.log()).isNotEmpty();
  }

  /** When the abort is answered, the initiator knows whether or not it came too late. */
  @Tag("slow")
  @ParameterizedTest
  @CsvSource({"1", "2", "4", "5", "6"})
  void nothingIsSentForATaskAfterTheResponseToItsAbort(int function) throws Exception {
    for (int i = 0; i < 1000; i++) {
      OutgoingPdu read = initiator.read(0, 1);
      OutgoingPdu abort = initiator.manage(function, read.tag());
      initiator.send(read, abort);
      IncomingPdu answer = initiator.nextResponse();
      boolean tooLate = answer.tag() == read.tag();
      if (tooLate) {
        answer = initiator.nextResponse();
      }
      assertThat(answer.tag()).isEqualTo(abort.tag());
      assertThat(answer.u8(2)).describedAs("run " + i).isEqualTo(tooLate && function == 1 ? 1 : 0);
    }
  }

  @ParameterizedTest
  @CsvSource({"1", "2", "4", "5", "6"})
  void aCommandThatWaitsForItsDataIsForgotten(int function) throws Exception {
    OutgoingPdu write = initiator.write(0, 16, new byte[512]);
    initiator.send(write);
    IncomingPdu ready = initiator.nextResponse();
    assertThat(ready.opcode()).isEqualTo(PduConstants.R2T);
    assertThat(manage(function, write.tag())).isZero();
    initiator.send(RawInitiator.data(ready, 0, 512, new byte[15 * 512]));
    assertThat(manage(1, write.tag())).describedAs("no such task").isEqualTo(1);
    assertAnswers();
    assertThat(disk.count(SimOperation.Kind.WRITE)).isZero();
  }

  /** Initiators do this when they abandon commands that are still in their own queue. */
  @Test
  void commandsThatAreAbortedBeforeTheyWereSentAreNotWaitedFor() throws Exception {
    OutgoingPdu first = initiator.write(0, 1, new byte[512]);
    OutgoingPdu second = initiator.write(0, 1, new byte[512]);
    assertThat(manage(1, second.tag())).isZero();
    OutgoingPdu abortFirst =
        initiator.manage(1, first.tag()).u32(32, initiator.commandNumber() - 2);
    assertThat(initiator.exchange(abortFirst).u8(2)).isZero();
    // The command arrives after all. It already counts as received, and is ignored.
    initiator.send(first);
    IncomingPdu answer = initiator.exchange(initiator.command(TEST_UNIT_READY));
    assertThat(answer.u8(3)).isZero();
    assertThat(answer.u32(28)).isEqualTo(initiator.commandNumber());
    assertThat(answer.u32(32)).isEqualTo(initiator.commandNumber() + 127);
    assertThat(disk.count(SimOperation.Kind.WRITE)).isZero();
  }

  @Test
  void aTaskThatHasEndedDoesNotExist() throws Exception {
    OutgoingPdu write = initiator.write(0, 1, new byte[512]);
    assertThat(initiator.exchange(write).u8(3)).isZero();
    assertThat(manage(1, write.tag())).isEqualTo(1);
  }

  @Test
  void unsupportedFunctionsAreReported() throws Exception {
    OutgoingPdu elsewhere = initiator.manage(5, 0).u64(8, 7L << 48);
    assertThat(initiator.exchange(elsewhere).u8(2)).describedAs("no such unit").isEqualTo(2);
    assertThat(manage(8, 0)).describedAs("not supported").isEqualTo(5);
  }

  @Test
  void aColdResetEndsAllSessionsOfTheTarget() throws Exception {
    try (RawInitiator other = RawInitiator.login(portal.address(), 2)) {
      assertThat(manage(7, 0)).isZero();
      initiator.awaitClosed();
      other.awaitClosed();
    }
  }
}
