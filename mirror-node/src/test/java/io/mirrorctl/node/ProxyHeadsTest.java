package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.node.IscsiHosts.Host;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.IscsiHeadsStatus;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests two nodes that serve a target in proxy mode, with an array that does not order their
 * writes.
 */
class ProxyHeadsTest {
  @TempDir private Path directory;

  /** Returns whether, according to this head, initiators can use every running head. */
  private static boolean isLinked(Host host) throws IOException {
    IscsiHeadsStatus status = host.node.execute(new NodeRequest.Heads());
    return status.link().filter(link -> link.state().equals("up")).isPresent()
        && status.heads().stream()
            .filter(head -> head.state().equals("up"))
            .allMatch(
                head -> head.aluaState().filter(state -> state.startsWith("active")).isPresent());
  }

  @Tag("slow")
  @Test
  void theMasterExecutesCommandsSentToTheOtherHead() throws Exception {
    try (var hosts = new IscsiHosts(directory, false).withInterlink(directory.resolve("pki"))) {
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.PROXY));
      Host b = hosts.start("b");
      await().until(() -> isLinked(a) && isLinked(b));
      try (PlainInitiator byA = PlainInitiator.loginWithRetries(a.awaitPortal());
          PlainInitiator byB = PlainInitiator.loginWithRetries(b.awaitPortal())) {
        byA.write(3, 1);
        assertThat(byB.read(3)).isEqualTo(1);
        byB.write(3, 2);
        assertThat(byA.read(3)).isEqualTo(2);
      }

      a.kill();

      await()
          .ignoreExceptionsInstanceOf(
              IOException.class) // This fails until the death of a is confirmed.
          .untilAsserted(() -> {
            try (PlainInitiator alone = PlainInitiator.loginWithRetries(b.awaitPortal())) {
              assertThat(alone.read(3)).isEqualTo(2);
              alone.write(3, 3);
              assertThat(alone.read(3)).isEqualTo(3);
            }
          });
    }
  }

  @Tag("slow")
  @Test
  void theArrayIsNotStoppedOnItsLastHeadWhileTheOtherHeadHasInitiators() throws Exception {
    try (var hosts = new IscsiHosts(directory, false).withInterlink(directory.resolve("pki"))) {
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.PROXY));
      Host b = hosts.start("b");
      await().until(() -> isLinked(a) && isLinked(b));
      var _ = b.node.execute(new NodeRequest.Stop("vol"));
      try (PlainInitiator byB = PlainInitiator.loginWithRetries(b.awaitPortal())) {
        await()
            .until(
                () -> !a.node.execute(new NodeRequest.Targets()).getFirst().sessions().isEmpty());
        assertThatThrownBy(() -> a.node.execute(new NodeRequest.Stop("vol")))
            .hasMessageContaining("vol cannot be stopped")
            .hasMessageContaining("(at b) may be using it");
        byB.write(3, 1);
      }
    }
  }

  private static Optional<IscsiHeadsStatus.Link> link(Host host) throws IOException {
    return host.node.<IscsiHeadsStatus>execute(new NodeRequest.Heads()).link();
  }

  @Tag("slow")
  @Test
  void aThirdHeadWaitsUntilOneOfTheTwoDies() throws Exception {
    try (var hosts = new IscsiHosts(directory, false).withInterlink(directory.resolve("pki"))) {
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.PROXY));
      Host b = hosts.start("b");
      await().until(() -> isLinked(a) && isLinked(b));
      Host c = hosts.start("c");
      await()
          .untilAsserted(() ->
              assertThat(link(c).flatMap(IscsiHeadsStatus.Link::reason))
                  .contains(
                      "the interlink connects only two nodes, which are a and b; c cannot use it as well"));

      b.kill();

      await().atMost(TestTimeout.AFTER).until(() -> isLinked(c));
      try (PlainInitiator byA = PlainInitiator.loginWithRetries(a.awaitPortal());
          PlainInitiator byC = PlainInitiator.loginWithRetries(c.awaitPortal())) {
        byA.write(3, 1);
        assertThat(byC.read(3)).isEqualTo(1);
      }
    }
  }

  @Test
  void aNodeWithoutAnInterlinkCannotCreateAProxyTarget() throws Exception {
    try (var hosts = new IscsiHosts(directory, false)) {
      assertThatThrownBy(() -> hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.PROXY)))
          .isInstanceOf(CommandException.class)
          .hasMessageContaining("start them with --interlink");
    }
  }
}
