package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.IscsiHosts.Host;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TargetStatus;
import io.mirrorctl.node.targets.TestInitiators;
import io.mirrorctl.node.targets.WantedTarget;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests, from the initiators' point of view, cluster nodes that serve a target concurrently. */
@Tag("slow")
class MultiHeadTest {
  private static final String TARGET = IscsiHosts.TARGET;

  @TempDir private Path directory;

  private static TargetStatus target(Host host) throws IOException {
    List<TargetStatus> all = host.node.execute(new NodeRequest.Targets());
    assertThat(all).hasSize(1);
    return all.getFirst();
  }

  @Test
  void twoHeadsPresentOneDisk() throws Exception {
    try (var hosts = new IscsiHosts(directory, true)) {
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE));
      Host b = hosts.start("b");
      assertThat(b.node.readyLine())
          .contains(" iscsi-portals=%s,%s ".formatted(a.awaitPortal(), b.awaitPortal()));
      try (PlainInitiator byA = PlainInitiator.loginWithRetries(a.awaitPortal());
          PlainInitiator byB = PlainInitiator.loginWithRetries(b.awaitPortal())) {
        byA.write(3, 1);
        assertThat(byB.read(3)).isEqualTo(1);
        byB.write(3, 2);
        assertThat(byA.read(3)).isEqualTo(2);
        byA.reserve(7);
        assertThat(byB.keys()).containsExactly(7L);

        await()
            .atMost(TestTimeout.AFTER)
            .untilAsserted(() -> assertThat(target(a).heads()).containsExactly("a", "b"));
        await()
            .atMost(TestTimeout.AFTER)
            .untilAsserted(() ->
                assertThat(target(a).sessions())
                    .extracting(TargetStatus.Session::head)
                    .containsExactlyInAnyOrder("a", "b"));
      }

      b.change(new TargetChangeRequest.Deny(TARGET, TargetChangeRequest.ANY));
      assertThatThrownBy(() -> PlainInitiator.login(a.awaitPortal()))
          .as("all heads apply the change before it returns")
          .isInstanceOf(AssertionError.class);
    }
  }

  @Test
  void aTargetOfTheConfigurationIsServedByAllNodesAndStaysWhenOneDies() throws Exception {
    var wanted =
        new WantedTarget(
            TARGET,
            Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE),
            List.of(IscsiHosts.map()),
            List.of(TestInitiators.allowAny(TARGET)));
    var config = new TargetConfig(IscsiHosts.PORTAL.portals(), Optional.empty(), List.of(wanted));
    try (var hosts = new IscsiHosts(directory, true)) {
      Host a = hosts.start("a", config);
      Host b = hosts.start("b", config);
      TargetStatus made = target(a);
      assertThat(made.mode()).isEqualTo("active-active");
      try (PlainInitiator byA = PlainInitiator.loginWithRetries(a.awaitPortal());
          PlainInitiator byB = PlainInitiator.loginWithRetries(b.awaitPortal())) {
        byA.write(3, 1);
        assertThat(byB.read(3)).isEqualTo(1);
        a.kill();
        byB.write(3, 2);
        await().atMost(TestTimeout.AFTER).until(() -> target(b).heads().equals(List.of("b")));
        assertThat(byB.read(3)).isEqualTo(2);
      }
      await().atMost(TestTimeout.AFTER).until(() -> target(b).luns().equals(made.luns()));
      assertThat(target(b).initiators()).isEqualTo(made.initiators());
    }
  }

  @Test
  void aHeadWhosePortIsTakenServesOnceItIsFree() throws Exception {
    try (var hosts = new IscsiHosts(directory, true)) {
      hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE));
      Host late;
      try (var taken = new ServerSocket(0, 0, InetAddress.getLoopbackAddress())) {
        var portal = new Endpoint.Tcp("127.0.0.1", taken.getLocalPort());
        late = hosts.start("b", new TargetConfig(List.of(portal), Optional.empty(), List.of()));
        assertThat(late.node.iscsiAddresses()).isEmpty();
      }
      PlainInitiator.loginWithRetries(late.awaitPortal()).close();
    }
  }
}
