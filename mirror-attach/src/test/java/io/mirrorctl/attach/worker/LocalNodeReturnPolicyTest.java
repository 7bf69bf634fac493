package io.mirrorctl.attach.worker;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.nbd.NbdUri;
import java.util.OptionalInt;
import java.util.stream.LongStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class LocalNodeReturnPolicyTest {
  private static final String REMOTE = "nbd://192.0.2.201/vol";
  private static final String LOOPBACK = "nbd://127.0.0.1/vol";
  private static final String SOCKET = "nbds://192.0.2.202/vol?x-local-socket=/run/node.d/nbd";

  private final LocalNodeReturnPolicy policy = new LocalNodeReturnPolicy();
  private long nowMillis;

  private static OptionalInt closerNode(int current, String... nodes) {
    return LocalNodeReturnPolicy.closerNode(Stream.of(nodes).map(NbdUri::parse).toList(), current);
  }

  private long probationAfterStaying(long seconds) {
    policy.onReturn(nowMillis);
    nowMillis += 1000 * seconds;
    return policy.onConnectedRemotely(nowMillis).toSeconds();
  }

  @Test
  void anAttachmentMovesOnlyToACloserNode() {
    assertThat(closerNode(1, SOCKET, REMOTE)).hasValue(0);
    assertThat(closerNode(0, REMOTE, LOOPBACK, SOCKET)).hasValue(2);
    assertThat(closerNode(0, REMOTE, LOOPBACK)).hasValue(1);
    assertThat(closerNode(0, LOOPBACK, "nbd+unix:///vol?socket=/run/nbd")).hasValue(1);

    assertThat(closerNode(0, SOCKET, LOOPBACK)).isEmpty();
    assertThat(closerNode(1, LOOPBACK, "nbd://127.0.0.1:10810/vol")).isEmpty();
    assertThat(closerNode(1, REMOTE, "nbd://192.0.2.203/vol")).isEmpty();
  }

  @Test
  void aFlappingNodeMustStayHealthyForLongerEachTime() {
    assertThat(policy.onConnectedRemotely(nowMillis)).hasSeconds(30);

    assertThat(LongStream.range(0, 7).map(_ -> probationAfterStaying(10)))
        .containsExactly(30L, 60L, 120L, 240L, 480L, 960L, 960L);

    // A failover between two remote nodes says nothing about the local one.
    nowMillis += 600_000;
    assertThat(policy.onConnectedRemotely(nowMillis)).hasSeconds(960);
    assertThat(probationAfterStaying(120)).isEqualTo(30);
  }
}
