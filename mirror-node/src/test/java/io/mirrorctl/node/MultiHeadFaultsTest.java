package io.mirrorctl.node;

import static java.util.stream.Collectors.toMap;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.node.IscsiHosts.Host;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.IscsiHeadsStatus;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TargetStatus;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests a LUN that two nodes serve together when one or both of them suffer a fault. */
@Tag("slow")
class MultiHeadFaultsTest {
  private static final String UNAVAILABLE = "status 2, sense 2/040c";

  @TempDir private Path directory;

  /** Returns the LUN's access state through a head, as reported by the same or another head. */
  private static Optional<String> state(Host observer, String head) throws IOException {
    IscsiHeadsStatus status = observer.node.execute(new NodeRequest.Heads());
    return status.heads().stream()
        .filter(one -> one.node().equals(head))
        .findFirst()
        .flatMap(IscsiHeadsStatus.Head::aluaState);
  }

  private static boolean serves(Host host) throws IOException {
    String self = host.node.execute(new NodeRequest.Heads()).self();
    return state(host, self).filter(now -> now.startsWith("active")).isPresent();
  }

  private static Optional<String> master(Host observer) throws IOException {
    return observer.node.execute(new NodeRequest.Heads()).luns().getFirst().master();
  }

  private static void awaitState(String state, String head, Host... observers) {
    for (Host one : observers) {
      await().atMost(TestTimeout.AFTER).until(() -> state(one, head).equals(Optional.of(state)));
    }
  }

  private static void awaitMaster(String head, Host... observers) {
    for (Host one : observers) {
      await().atMost(TestTimeout.AFTER).until(() -> master(one).equals(Optional.of(head)));
    }
  }

  /**
   * Waits until the disk rejects a command, and returns the error. All earlier responses must be
   * successful.
   */
  private static IOException awaitFailure(PlainInitiator initiator) {
    try {
      while (true) {
        initiator.write(5, 1);
        assertThat(initiator.read(5)).isEqualTo(1);
      }
    } catch (IOException e) {
      return e;
    }
  }

  /** Returns the LUN's access state through a head that is not its master. */
  private static String slaveState(IscsiTargetMultipathMode mode) {
    return switch (mode) {
      case ACTIVE_ACTIVE, PROXY -> "active/non-optimized";
      case BALANCED -> "active/optimized";
      case ACTIVE_STANDBY -> "standby";
      case ACTIVE_UNAVAILABLE -> "unavailable";
    };
  }

  private IscsiHosts hosts(IscsiTargetMultipathMode mode) throws Exception {
    var hosts = new IscsiHosts(directory, true);
    return mode == IscsiTargetMultipathMode.PROXY
        ? hosts.withInterlink(directory.resolve("pki"))
        : hosts;
  }

  @Test
  void aMasterThatLosesItsPathToADiskLeavesTheLunToTheOtherHead() throws Exception {
    loseDiskPath(IscsiTargetMultipathMode.ACTIVE_ACTIVE);
  }

  @Tag("nightly")
  @ParameterizedTest
  @EnumSource(
      mode = EnumSource.Mode.EXCLUDE,
      names = {"ACTIVE_ACTIVE", "PROXY"})
  void aMasterThatLosesItsPathToADiskLeavesTheLunInEveryModeButProxy(IscsiTargetMultipathMode mode)
      throws Exception {
    loseDiskPath(mode);
  }

  private void loseDiskPath(IscsiTargetMultipathMode mode) throws Exception {
    try (IscsiHosts hosts = hosts(mode).withDiskPaths()) {
      Host a = hosts.startWithTarget(Optional.of(mode));
      Host b = hosts.start("b");
      awaitState(slaveState(mode), "b", a, b);
      try (PlainInitiator byA = PlainInitiator.loginWithRetries(a.awaitPortal());
          PlainInitiator byB = PlainInitiator.loginWithRetries(b.awaitPortal())) {
        byA.write(3, 1);

        a.disk.orElseThrow().cut();

        assertThat(awaitFailure(byA)).hasMessage(UNAVAILABLE);
        awaitMaster("b", a, b);
        awaitState("unavailable", "a", a, b);
        assertThat(awaitFailure(byA)).hasMessage(UNAVAILABLE);
        assertThat(byB.read(3)).isEqualTo(1);
        byB.write(3, 2);

        a.disk.orElseThrow().restore();

        if (slaveState(mode).startsWith("active")) {
          awaitState(slaveState(mode), "a", a, b);
          assertThat(byA.read(3)).isEqualTo(2);
        }
      }
    }
  }

  /** A command that an initiator sends to a disk. */
  private interface Command {
    void send() throws IOException;
  }

  /**
   * Retries while the disk is busy, as initiators do. In proxy mode the disk is busy while it has
   * no master.
   */
  private static void retryWhileBusy(Command command) {
    await()
        .atMost(TestTimeout.AFTER)
        .until(() -> {
          try {
            command.send();
            return true;
          } catch (IOException e) {
            assertThat(e).hasMessage("status 8");
            return false;
          }
        });
  }

  @Tag("nightly")
  @Test
  void inProxyModeAMasterThatLosesItsDiskPathStaysAvailable() throws Exception {
    try (IscsiHosts hosts = hosts(IscsiTargetMultipathMode.PROXY).withDiskPaths()) {
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.PROXY));
      Host b = hosts.start("b");
      awaitState("active/non-optimized", "b", a, b);
      try (PlainInitiator byA = PlainInitiator.loginWithRetries(a.awaitPortal());
          PlainInitiator byB = PlainInitiator.loginWithRetries(b.awaitPortal())) {
        byA.write(3, 1);

        a.disk.orElseThrow().cut();

        retryWhileBusy(() -> byA.write(3, 2));
        awaitMaster("b", a, b);
        awaitState("active/non-optimized", "a", a, b);
        assertThat(byB.read(3)).isEqualTo(2);
        byB.write(3, 3);
        assertThat(byA.read(3)).isEqualTo(3);
      }
    }
  }

  @Test
  void aHeadAppliesTargetChangesWhileItsArrayIsSlowToStop() throws Exception {
    try (IscsiHosts hosts = hosts(IscsiTargetMultipathMode.ACTIVE_ACTIVE).withDiskPaths()) {
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE));
      Host b = hosts.start("b");
      awaitState("active/non-optimized", "b", a, b);
      b.disk.orElseThrow().hang();
      var stop = new FutureTask<>(() -> b.node.execute(new NodeRequest.Stop("vol")));
      Thread _ = Thread.ofVirtual().start(stop);
      awaitState("unavailable", "b", a, b);

      var _ =
          a.change(
              new TargetChangeRequest.Allow(IscsiHosts.TARGET, "iqn.2026-01.com.example:late"));
      assertThat(
              b.node.<List<TargetStatus>>execute(new NodeRequest.Targets()).getFirst().initiators())
          .hasSize(2);

      assertThat(stop.isDone()).as("the array has stopped").isFalse();
      b.disk.orElseThrow().resume();
      var _ = stop.get();
    }
  }

  /**
   * Returns whether a node is in the given head state: serving alone, serving with others, or
   * unknown.
   */
  private static boolean isInState(String state, Host host) throws IOException {
    return host.node.execute(new NodeRequest.Heads()).state().equals(state);
  }

  private static Map<String, String> components(Host host) throws IOException {
    return host.node.execute(new NodeRequest.Heads()).components().stream()
        .collect(
            toMap(
                IscsiHeadsStatus.Component::component,
                IscsiHeadsStatus.Component::state,
                (a, _) -> a));
  }

  @Test
  void aMasterThatLosesZooKeeperFailsOverAndRejoinsAsStandby() throws Exception {
    try (var hosts = new IscsiHosts(directory, true)) {
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.ACTIVE_STANDBY));
      Host b = hosts.start("b");
      awaitState("standby", "b", a, b);
      await().until(() -> isInState("ha", a) && isInState("ha", b));
      await()
          .untilAsserted(() ->
              assertThat(components(a))
                  .containsEntry("luns", "ready")
                  .containsEntry("portals", "open")
                  .containsEntry("mastership", "master"));
      await().untilAsserted(() -> assertThat(components(b)).containsEntry("mastership", "slave"));
      try (PlainInitiator byA = PlainInitiator.loginWithRetries(a.awaitPortal())) {
        byA.write(3, 1);
        a.link.cut();
        assertThat(awaitDisconnect(byA)).hasMessageNotContaining("status");
      }
      awaitMaster("b", b);
      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> isInState("unknown", a) && isInState("single", b));
      try (PlainInitiator byB = PlainInitiator.loginWithRetries(b.awaitPortal())) {
        assertThat(byB.read(3)).isEqualTo(1);
        byB.write(3, 2);

        a.link.restore();

        awaitState("standby", "a", a, b);
        await().until(() -> isInState("ha", a) && isInState("ha", b));
        assertThat(byB.read(3)).isEqualTo(2);
      }
    }
  }

  @Test
  void aHeadWithoutTheArrayCannotTakeOver() throws Exception {
    try (var hosts = new IscsiHosts(directory, true)) {
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE));
      Host b = hosts.start("b");
      await().until(() -> isInState("ha", a) && isInState("ha", b));
      var _ = b.node.execute(new NodeRequest.Stop("vol"));
      for (Host host : List.of(a, b)) {
        await().until(() -> isInState("single", host));
        assertThat(host.node.<IscsiHeadsStatus>execute(new NodeRequest.Heads()).reason())
            .contains("only a has vol in use");
      }
    }
  }

  @Test
  void anUnconfirmedDeathOfAHeadIsShownWithWhatItWaitsFor() throws Exception {
    try (var hosts = new IscsiHosts(directory, true).withFence("exit 1")) {
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE));
      Host b = hosts.start("b");
      await().until(() -> isInState("ha", b));
      a.kill();
      await()
          .atMost(TestTimeout.AFTER)
          .untilAsserted(() -> {
            IscsiHeadsStatus status = b.node.execute(new NodeRequest.Heads());
            assertThat(status.state()).isEqualTo("single");
            IscsiHeadsStatus.Head dead = status.heads().getFirst();
            assertThat(dead.state()).isEqualTo("dying");
            assertThat(dead.aluaState()).contains("unavailable");
            assertThat(dead.waiting().orElse(""))
                .contains("the fence command exited with status 1");
          });
    }
  }

  @Test
  void neitherHeadServesWhileBothArePartitionedAndNothingIsLost() throws Exception {
    cutBothOff(IscsiTargetMultipathMode.ACTIVE_ACTIVE);
  }

  @Tag("nightly")
  @ParameterizedTest
  @EnumSource(mode = EnumSource.Mode.EXCLUDE, names = "ACTIVE_ACTIVE")
  void neitherHeadServesWhileBothArePartitionedInAnyMode(IscsiTargetMultipathMode mode)
      throws Exception {
    cutBothOff(mode);
  }

  private void cutBothOff(IscsiTargetMultipathMode mode) throws Exception {
    try (IscsiHosts hosts = hosts(mode)) {
      Host a = hosts.startWithTarget(Optional.of(mode));
      Host b = hosts.start("b");
      try (PlainInitiator byA = PlainInitiator.loginWithRetries(a.awaitPortal());
          PlainInitiator byB = PlainInitiator.loginWithRetries(b.awaitPortal())) {
        byA.reserve(7);
        byA.write(3, 1);
        a.link.cut();
        b.link.cut();
        assertThat(awaitDisconnect(byA)).hasMessageNotContaining("status");
        // In that mode, b responds to none of these commands.
        if (mode != IscsiTargetMultipathMode.ACTIVE_UNAVAILABLE) {
          assertThat(awaitDisconnect(byB)).hasMessageNotContaining("status");
        }
      }
      for (Host head : List.of(a, b)) {
        await().atMost(TestTimeout.AFTER).until(() -> head.node.iscsiAddresses().isEmpty());
      }

      a.link.restore();
      b.link.restore();

      int serving = slaveState(mode).startsWith("active") ? 2 : 1;
      await()
          .atMost(TestTimeout.AFTER)
          .ignoreExceptionsInstanceOf(CommandException.class) // One node has not joined yet.
          .until(() -> (serves(a) ? 1 : 0) + (serves(b) ? 1 : 0) == serving);
      for (Host head : List.of(a, b)) {
        if (serves(head)) {
          try (PlainInitiator again = PlainInitiator.loginWithRetries(head.awaitPortal())) {
            assertThat(again.keys()).containsExactly(7L);
            assertThat(again.holder()).containsExactly(7L);
            retryWhileBusy(() -> assertThat(again.read(3)).isEqualTo(1));
          }
        }
      }
    }
  }

  /** Sends commands that need no disk access until the connection ends. */
  private static IOException awaitDisconnect(PlainInitiator initiator) {
    try {
      while (true) {
        var _ = initiator.keys();
      }
    } catch (IOException e) {
      return e;
    }
  }

  private static boolean waitsForItsLease(Host host) throws IOException {
    return host.node.execute(new NodeRequest.Why(Optional.empty())).stream()
        .anyMatch(waiter -> waiter.what().endsWith("to renew its lease"));
  }

  @Test
  void aHeadDoesNotRespondWithoutItsLeaseAndResumesWhenItIsRenewed() throws Exception {
    try (var hosts = new IscsiHosts(directory, true).withLeaseMargin(Duration.ofSeconds(10))) {
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE));
      try (PlainInitiator initiator = PlainInitiator.loginWithRetries(a.awaitPortal())) {
        initiator.write(3, 1);
        hosts.stopZooKeeper();
        await().atMost(TestTimeout.AFTER).until(() -> waitsForItsLease(a));
        assertThat(PlainInitiator.loginStatus(a.awaitPortal(), 2))
            .as("try later")
            .isEqualTo(0x0301);
        var answer = new FutureTask<>(() -> initiator.read(3));
        Thread _ = Thread.ofVirtual().start(answer);

        hosts.restartZooKeeper();

        assertThat(answer.get()).as("by the same connection").isEqualTo(1);
      }
    }
  }

  private static void reassemble(Host host, NodeRequest.Assemble request) throws IOException {
    await()
        .atMost(TestTimeout.AFTER)
        .ignoreExceptionsInstanceOf(CommandException.class) // A session has not ended yet.
        .until(() -> host.node.execute(new NodeRequest.Stop("vol")) != null);
    var _ = host.node.execute(request);
  }

  @Test
  void anArrayReassembledWithoutCoherenceIsNotServedActiveActive() throws Exception {
    try (var hosts = new IscsiHosts(directory, true)) {
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE));
      awaitState("active/optimized", "a", a);
      reassemble(a, hosts.assemble(false));
      awaitState("unavailable", "a", a);
      try (PlainInitiator initiator = PlainInitiator.loginWithRetries(a.awaitPortal())) {
        assertThat(awaitFailure(initiator)).hasMessage(UNAVAILABLE);
      }

      reassemble(a, hosts.assemble(true));

      awaitState("active/optimized", "a", a);
      try (PlainInitiator initiator = PlainInitiator.loginWithRetries(a.awaitPortal())) {
        initiator.write(3, 1);
      }
    }
  }

  /** Copies the certificate and key of a node. */
  private static void copyFiles(String node, Path from, Path to) throws IOException {
    for (String kind : List.of("-key.pem", "-cert.pem")) {
      Files.copy(
          from.resolve(node + kind), to.resolve(node + kind), StandardCopyOption.REPLACE_EXISTING);
    }
  }

  @Test
  void withoutTheInterlinkTheMasterContinuesAndTheOtherPathIsUnavailable() throws Exception {
    Path pki = directory.resolve("pki");
    Path backup = Files.createDirectory(directory.resolve("kept"));
    Path foreign = directory.resolve("foreign");
    new Certificates(foreign, "a").sign("b", "ec", "DNS:b");
    try (var hosts = new IscsiHosts(directory, false).withInterlink(pki)) {
      copyFiles("b", pki, backup);
      copyFiles("b", foreign, pki); // No node trusts this certificate.
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.PROXY));
      Host b = hosts.start("b");
      awaitState("unavailable", "b", a, b);
      try (PlainInitiator byA = PlainInitiator.loginWithRetries(a.awaitPortal());
          PlainInitiator byB = PlainInitiator.loginWithRetries(b.awaitPortal())) {
        byA.write(3, 1);
        assertThat(awaitFailure(byB)).hasMessage(UNAVAILABLE);
        awaitMaster("a", a, b);

        copyFiles("b", backup, pki);

        awaitState("active/non-optimized", "b", a, b);
        assertThat(byB.read(3)).isEqualTo(1);
        byB.write(3, 2);
        assertThat(byA.read(3)).isEqualTo(2);
      }
    }
  }
}
