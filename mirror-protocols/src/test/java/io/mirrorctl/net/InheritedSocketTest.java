package io.mirrorctl.net;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.Map;
import org.junit.jupiter.api.Test;

class InheritedSocketTest {

  @Test
  void onlyASingleSocketForThisProcessIsAccepted() {
    assertThat(InheritedSocket.hasInheritedSocket(Map.of("LISTEN_PID", "7", "LISTEN_FDS", "1"), 7))
        .isTrue();
    assertThat(InheritedSocket.hasInheritedSocket(Map.of("LISTEN_PID", "7", "LISTEN_FDS", "1"), 8))
        .isFalse();
    assertThat(InheritedSocket.hasInheritedSocket(Map.of("LISTEN_PID", "7", "LISTEN_FDS", "2"), 7))
        .isFalse();
    assertThat(InheritedSocket.hasInheritedSocket(Map.of(), 7)).isFalse();
  }
}
