package io.mirrorctl.node.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.dlm.store.Bytes;
import java.util.Set;
import org.junit.jupiter.api.Test;

class NodeLastSeenTimesTest {
  private static final NodeLastSeenTimes LOST =
      NodeLastSeenTimes.NONE.withSeen(Set.of(1, 2), 1000).withLost(2, 2000);

  @Test
  void theEntryIsAsDocumented() {
    assertThat(LOST.encode()).isEqualTo(Bytes.utf8("mirrorctl-seen 1\n1 1000\n2 2000 lost\n"));
    assertThat(NodeLastSeenTimes.decode(LOST.encode())).isEqualTo(LOST);
  }

  @Test
  void aDeadNodeIsLostUntilItRejoinsOrIsCleared() {
    assertThat(LOST.isLost(2)).isTrue();
    assertThat(LOST.isLost(1)).isFalse();
    assertThat(LOST.withSeen(Set.of(2), 3000).isLost(2)).isFalse();
    assertThat(LOST.withLostCleared(2).isLost(2)).isFalse();
    assertThat(LOST.withLostCleared(2).lastSeenMillis(2)).isEqualTo(2000);
    assertThat(LOST.withLostCleared(3)).isEqualTo(LOST);
  }

  @Test
  void aMalformedLineIsQuotedInTheError() {
    assertThatThrownBy(
            () -> NodeLastSeenTimes.decode(Bytes.utf8("mirrorctl-seen 1\n2 2000 gone\n")))
        .hasMessageContaining("2 2000 gone");
  }
}
