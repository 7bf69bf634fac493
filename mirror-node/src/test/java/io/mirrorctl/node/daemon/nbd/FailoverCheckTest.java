package io.mirrorctl.node.daemon.nbd;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.server.ConnectedClient;
import io.mirrorctl.net.Endpoint;
import java.util.List;
import java.util.Map;
import java.util.Optional;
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
  void aLookupThatHangsDoesNotBlockTheCheck() {
    var answered = new CountDownLatch(1);
    try {
      assertThat(
              FailoverCheck.succeedsInTime(
                  Env.system(),
                  () -> {
                    boolean _ = answered.await(TestTimeout.SECONDS, TimeUnit.SECONDS);
                    return true;
                  }))
          .isFalse();
    } finally {
      answered.countDown();
    }
  }
}
