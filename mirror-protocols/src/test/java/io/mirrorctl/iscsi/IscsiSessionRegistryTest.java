package io.mirrorctl.iscsi;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.iscsi.RawInitiator.IncomingPdu;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests how sessions start alongside and after other sessions, and how they end. */
@Timeout(TestTimeout.SECONDS)
class IscsiSessionRegistryTest {
  private final ShiftedClock clock = new ShiftedClock();
  private final SimDisk disk = new SimDisk("disk", 1 << 20);
  private final TestPortal portal =
      TestPortal.of(disk, config -> config.withLimits(3, 2, 4 << 20), clock.env());
  private final CountDownLatch writing = new CountDownLatch(1);
  private final CountDownLatch thaw = new CountDownLatch(1);
  private final ExecutorService threads = Executors.newCachedThreadPool();

  @AfterEach
  void stop() {
    thaw.countDown();
    threads.shutdown();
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

  @Test
  void aNewLoginBeginsWhenNothingOfTheOldSessionIsInFlight() throws Exception {
    holdWrites();
    try (RawInitiator old = RawInitiator.login(portal.address(), 1)) {
      old.send(old.write(0, 1, new byte[512]));
      writing.await();
      Future<RawInitiator> next = threads.submit(() -> RawInitiator.login(portal.address(), 1));
      old.awaitClosed();
      assertThat(next).isNotDone();
      thaw.countDown();
      try (RawInitiator initiator = next.get()) {
        assertThat(initiator.exchange(initiator.read(0, 1)).bytes()).hasSize(512);
        assertThat(portal.server.sessions()).hasSize(1);
      }
    }
    assertThat(portal.lost).first().asString().contains("replaced by a new login");
  }

  @Test
  void twoHostsWithOneNameAreDistinguishedByTheirAddresses() throws Exception {
    try (RawInitiator one = RawInitiator.login(portal.address(), 1);
        RawInitiator other = RawInitiator.connect("127.0.0.2", portal.address())) {
      assertThat(other.tryLogin(1).u16(36)).isZero();
      one.awaitClosed();
    }
    assertThat(portal.lost)
        .first()
        .asString()
        .contains("from 127.0.0.2, which has the same initiator name as 127.0.0.1")
        .contains("give each a name of its own");
  }

  @Tag("slow")
  @Test
  void aNewLoginIsDeferredWhileADeviceHoldsTheOldSession() throws Exception {
    holdWrites();
    try (RawInitiator old = RawInitiator.login(portal.address(), 1);
        RawInitiator next = RawInitiator.connect(portal.address())) {
      old.send(old.write(0, 1, new byte[512]));
      writing.await();
      assertThat(next.tryLogin(1).u16(36)).describedAs("not now").isEqualTo(0x0301);
    }
  }

  @Test
  void sessionsBeyondTheLimitAreRefusedWithAReason() throws Exception {
    try (RawInitiator first = RawInitiator.login(portal.address(), 1);
        RawInitiator second = RawInitiator.login(portal.address(), 2);
        RawInitiator third = RawInitiator.login(portal.address(), 3);
        RawInitiator fourth = RawInitiator.connect(portal.address())) {
      assertThat(fourth.tryLogin(4).u16(36)).describedAs("out of resources").isEqualTo(0x0302);
      for (RawInitiator one : new RawInitiator[] {first, second, third}) {
        assertThat(one.exchange(one.read(0, 1)).bytes()).hasSize(512);
      }
      try (RawInitiator again = RawInitiator.login(portal.address(), 1)) {
        first.awaitClosed(); // An initiator that reconnects does not count against the limit again.
        assertThat(again.exchange(again.read(0, 1)).bytes()).hasSize(512);
      }
    }
  }

  @Test
  void aConnectionThatDoesNotLogInIsEvictedForOthers() throws Exception {
    try (RawInitiator silent = RawInitiator.connect(portal.address());
        RawInitiator slow = RawInitiator.connect(portal.address());
        RawInitiator next = RawInitiator.connect(portal.address())) {
      silent.awaitClosed(); // The oldest connection is closed first.
      assertThat(next.tryLogin(1).u16(36)).isZero();
      clock.forward(Duration.ofMinutes(2));
      slow.awaitClosed();
      await().until(() -> portal.server.connections() == 1);
    }
    RawInitiator.login(portal.address(), 1).close();
  }

  @Test
  void aClosingServerCompletesCommandsAndNotifiesInitiators() throws Exception {
    holdWrites();
    try (RawInitiator initiator = RawInitiator.login(portal.address(), 1)) {
      RawInitiator.OutgoingPdu write = initiator.write(0, 1, new byte[512]);
      initiator.send(write);
      writing.await();
      var closed = CompletableFuture.runAsync(portal::close, threads);
      thaw.countDown();
      assertThat(initiator.nextResponse().tag()).isEqualTo(write.tag());
      IncomingPdu event = initiator.nextResponse();
      assertThat(event.opcode()).isEqualTo(PduConstants.ASYNC);
      assertThat(event.u8(36)).describedAs("session dropped").isEqualTo(3);
      initiator.awaitClosed();
      closed.join();
    }
  }

  @Test
  void aLogoutIsAnsweredAndCloses() throws Exception {
    try (RawInitiator initiator = RawInitiator.login(portal.address(), 1)) {
      IncomingPdu answer = initiator.exchange(new RawInitiator.OutgoingPdu(0x46).u32(16, 50));
      assertThat(answer.opcode()).isEqualTo(PduConstants.LOGOUT_RESPONSE);
      assertThat(answer.u8(2)).isZero();
      initiator.awaitClosed();
    }
    await().until(() -> portal.server.connections() == 0);
    assertThat(portal.lost).isEmpty();
  }

  @Test
  void aHostThatConnectsRepeatedlyDoesNotExhaustTheLoginSlots() throws Exception {
    try (TestPortal roomy =
            TestPortal.of(disk, config -> config.withLimits(4, 4, 4 << 20), Env.system());
        RawInitiator oldest = RawInitiator.connect(roomy.address());
        RawInitiator _ = RawInitiator.connect(roomy.address());
        RawInitiator _ = RawInitiator.connect(roomy.address());
        RawInitiator next = RawInitiator.connect(roomy.address());
        RawInitiator other = RawInitiator.connect("127.0.0.2", roomy.address())) {
      oldest.awaitClosed();
      assertThat(other.tryLogin(1).u16(36)).isZero();
      assertThat(next.tryLogin(2).u16(36)).as("from the same address").isZero();
    }
  }

  /** Any client that connects can run discovery without authorization. */
  @Test
  void discoverySessionsDoNotDisplaceNormalSessions() throws Exception {
    try (RawInitiator curious = discover(0);
        RawInitiator forgetful = discover(0);
        RawInitiator _ = discover(0x0302)) {
      try (RawInitiator first = RawInitiator.login(portal.address(), 1);
          RawInitiator second = RawInitiator.login(portal.address(), 2);
          RawInitiator third = RawInitiator.login(portal.address(), 3)) {
        clock.forward(Duration.ofMinutes(2));
        curious.awaitClosed();
        forgetful.awaitClosed();
        for (RawInitiator one : new RawInitiator[] {first, second, third}) {
          assertThat(one.exchange(one.read(0, 1)).bytes()).hasSize(512);
        }
      }
    }
  }

  private RawInitiator discover(int status) throws Exception {
    RawInitiator initiator = RawInitiator.connect(portal.address());
    String keys = "InitiatorName=%s\0SessionType=Discovery\0".formatted(RawInitiator.NAME);
    assertThat(initiator.tryLogin(1, keys).u16(36)).isEqualTo(status);
    return initiator;
  }

  /** Other initiators could use the memory that is reserved for those writes. */
  @ParameterizedTest
  @ValueSource(strings = {"InitialR2T=Yes", "InitialR2T=No"})
  void anInitiatorThatDoesNotSendItsWriteDataIsDisconnected(String initialR2t) throws Exception {
    try (RawInitiator silent = RawInitiator.login(portal.address(), 1, initialR2t)) {
      silent.send(silent.write(0, 16, new byte[512]).u8(1, 0x20));
      if (initialR2t.equals("InitialR2T=Yes")) {
        assertThat(silent.nextResponse().opcode()).isEqualTo(PduConstants.R2T);
      } else {
        await().until(() -> portal.server.bytesInFlight() > 0);
      }
      clock.forward(Duration.ofMinutes(2));
      silent.awaitClosed();
      await().until(() -> portal.server.bytesInFlight() == 0);
    }
  }

  @Test
  void dataThatArrivesAfterALogoutIsNotWritten() throws Exception {
    holdWrites();
    try (RawInitiator initiator = RawInitiator.login(portal.address(), 1)) {
      initiator.send(initiator.write(0, 2, new byte[512]));
      IncomingPdu ready = initiator.nextResponse();
      initiator.send(initiator.write(8, 1, new byte[512]));
      writing.await();
      byte[] late = new byte[512];
      late[0] = 1;
      RawInitiator.OutgoingPdu echo = new RawInitiator.OutgoingPdu(0x40).u32(16, 77).u32(20, -1);
      initiator.send(initiator.logout(), RawInitiator.data(ready, 0, 512, late), echo);
      IncomingPdu answer = initiator.nextResponse();
      if (answer.tag() == ready.tag()) {
        assertThat(answer.u8(3)).describedAs("busy").isEqualTo(8);
        answer = initiator.nextResponse();
      }
      assertThat(answer.tag()).isEqualTo(echo.tag());
      thaw.countDown();
      initiator.awaitClosed();
    }
    await().until(() -> portal.server.connections() == 0);
    assertThat(disk.peek(512, 1)).containsExactly(0);
  }
}
