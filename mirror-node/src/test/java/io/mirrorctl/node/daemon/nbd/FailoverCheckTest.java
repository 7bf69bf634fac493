package io.mirrorctl.node.daemon.nbd;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.server.ConnectedClient;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.UnknownHostException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

class FailoverCheckTest {
  private static final Endpoint SECOND = new Endpoint.Tcp("h2", 10809);
  private static final Endpoint THIRD = new Endpoint.Tcp("h3", 10809);

  /** This host can connect only to n2. Node n4 has published no address. */
  private final FailoverCheck check =
      new FailoverCheck(Map.of("n2", List.of(SECOND), "n3", List.of(THIRD)), SECOND::equals);

  private List<String> usableNodes(ConnectedClient... clients) {
    return List.of("n2", "n3", "n4").stream()
        .filter(node -> check.canUse(List.of(clients), node))
        .toList();
  }

  private static ConnectedClient remoteWith(String... addresses) {
    return new ConnectedClient(false, Optional.of(List.of(addresses)));
  }

  @Test
  void anAttachmentCanUseOnlyTheNodesThatItWasGiven() {
    assertThat(usableNodes(remoteWith())).isEmpty();
    assertThat(usableNodes(remoteWith("h3:10809"))).containsExactly("n3");
    assertThat(usableNodes(remoteWith("h2:10809", "h3:10809"), remoteWith("h2:10809")))
        .containsExactly("n2");
  }

  @Test
  void withoutEvidenceEveryNodeIsUsable() {
    assertThat(usableNodes(remoteWith("alias:10809"))).containsExactly("n2", "n3", "n4");
    assertThat(usableNodes(new ConnectedClient(false, Optional.empty())))
        .containsExactly("n2", "n3", "n4");
  }

  @Test
  void aLocalClientCannotUseANodeThatThisHostCannotReach() {
    assertThat(usableNodes(new ConnectedClient(true, Optional.empty())))
        .containsExactly("n2", "n4");
  }

  @Test
  void aLookupThatHangsDoesNotBlockTheCheck() throws IOException {
    var answered = new CountDownLatch(1);
    try (Socket closedPort = bindWithoutListening()) {
      Callable<InetAddress> lookup =
          () -> {
            boolean _ = answered.await(TestTimeout.SECONDS, TimeUnit.SECONDS);
            return InetAddress.getLoopbackAddress();
          };

      assertThat(FailoverCheck.mayConnect(Env.system(), lookup, closedPort.getLocalPort()))
          .isTrue();
    } finally {
      answered.countDown();
    }
  }

  @Test
  void aNameThatDoesNotResolveIsNoEvidence() throws IOException {
    try (Socket closedPort = bindWithoutListening()) {
      Callable<InetAddress> lookup =
          () -> {
            throw new UnknownHostException("h2");
          };

      assertThat(FailoverCheck.mayConnect(Env.system(), lookup, closedPort.getLocalPort()))
          .isTrue();
    }
  }

  @Test
  void aRefusedConnectionIsEvidence() throws IOException {
    try (Socket closedPort = bindWithoutListening()) {
      var address =
          new Endpoint.Tcp(
              closedPort.getLocalAddress().getHostAddress(), closedPort.getLocalPort());

      // On a busy machine, even the lookup of an IP address can time out.
      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> !FailoverCheck.mayConnect(Env.system(), address));
    }
  }

  private static Socket bindWithoutListening() throws IOException {
    var socket = new Socket();
    socket.bind(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
    return socket;
  }
}
