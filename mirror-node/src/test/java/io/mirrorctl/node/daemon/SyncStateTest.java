package io.mirrorctl.node.daemon;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;
import tools.jackson.databind.json.JsonMapper;

class SyncStateTest {
  private static final JsonMapper JSON = JsonMapper.shared();
  private static final String RELEASED =
      """
      {"action": "recovery by n1", "percent": 0.0, "bytesPerSecond": 0, "etaSeconds": -1,
       "paused": false, "mismatchBytes": 0}
      """;

  private final SyncState state = JSON.readValue(RELEASED, SyncState.class);

  @Test
  void theActionOfAnotherNodeIsOneWord() {
    assertThat(state.action()).isEqualTo("recovery");
    assertThat(state.work()).isEqualTo("recovery");
    assertThat(state.node()).contains("n1");
  }

  @Test
  void theWireFormatIsUnchanged() {
    assertThat(JSON.readTree(JSON.writeValueAsString(state))).isEqualTo(JSON.readTree(RELEASED));
  }
}
