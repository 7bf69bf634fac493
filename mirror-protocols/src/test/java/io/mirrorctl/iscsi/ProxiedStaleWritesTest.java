package io.mirrorctl.iscsi;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.ha.link.TestHead;
import io.mirrorctl.iscsi.RawInitiator.IncomingPdu;
import io.mirrorctl.iscsi.StaleWritesTest.QueueingDevice;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.LunMasterCommandForwarder;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.TwoHeads;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * The counterpart of {@link StaleWritesTest} for writes that another head, the master, executes.
 */
@Tag("slow")
@Timeout(TestTimeout.SECONDS)
class ProxiedStaleWritesTest {
  private static final int SECTOR = 512;
  private static final int COUNTS = 3;

  @TempDir Path dir;

  /** The clock of the head that has the session. */
  private final ShiftedClock clock = new ShiftedClock();

  private final SimDisk disk = new SimDisk("disk", 1 << 20);
  private final QueueingDevice queued = new QueueingDevice(disk);
  private final LunRecordAccessor state = TestPortal.newState(StallTolerantClock.env());
  private TestHead master;
  private TestHead slave;
  private TestPortal portal;

  @BeforeAll
  static void checkTheHost() {
    HostPrerequisites.requirePrograms("openssl");
  }

  @BeforeEach
  void start() throws Exception {
    var certificates = new Certificates(dir, "n1");
    certificates.sign("n1", "ec", "DNS:n1");
    certificates.sign("n2", "ec", "DNS:n2");
    var atMaster = new ScsiTarget(TestPortal.TARGET, 1);
    var atSlave = new ScsiTarget(TestPortal.TARGET, 2);
    var toSlave = new ScsiCommandForwarder(_ -> Optional.of(atMaster), StallTolerantClock.env());
    var toMaster = new ScsiCommandForwarder(_ -> Optional.of(atSlave), StallTolerantClock.env());
    atMaster.map(0, unit(queued, 1, toSlave));
    atSlave.map(0, unit(new SimDisk("nothing", 1 << 20), 2, toMaster));
    master = new TestHead(1, certificates, toSlave);
    slave = new TestHead(2, certificates, toMaster);
    slave.setPeer(master);
    master.setPeer(slave);
    await().until(toMaster::isUp);
    portal = TestPortal.of(atSlave, clock.env());
  }

  private LogicalUnit unit(BlockDevice device, int own, LunMasterCommandForwarder proxy) {
    var heads =
        new TwoHeads(AccessState.NON_OPTIMIZED, own) {
          @Override
          public LunMasterCommandForwarder masterForwarder() {
            return proxy;
          }
        };
    return new LogicalUnit(device, TestPortal.PROPERTIES, state, heads, StallTolerantClock.env());
  }

  @AfterEach
  void stop() throws IOException {
    queued.turn.countDown();
    portal.close();
    master.close();
    slave.close();
  }

  /**
   * The initiator answers pings, but may have abandoned the write and sent newer data through the
   * master.
   */
  @Test
  void aWriteThatHasWaitedForTooLongEndsWithBusy() throws Exception {
    queued.queues = true;
    try (RawInitiator patient = RawInitiator.login(portal.address(), 1)) {
      patient.send(patient.write(0, 1, new byte[SECTOR]));
      queued.waiting.await();
      clock.forward(Duration.ofSeconds(26));
      CompletableFuture<IncomingPdu> end = CompletableFuture.supplyAsync(() -> answer(patient));
      long before = master.receivedCount(COUNTS);
      await().until(() -> master.receivedCount(COUNTS) >= before + 2);
      queued.turn.countDown();
      assertThat(end.join().u8(3)).isEqualTo(8);
    }
    assertThat(disk.count(SimOperation.Kind.WRITE)).isZero();
  }

  private static IncomingPdu answer(RawInitiator initiator) {
    try {
      return initiator.nextResponse();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
