package io.mirrorctl.node.daemon;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;
import tools.jackson.core.JacksonException;

/** Fuzzes the requests that clients send to a node. */
class ControlFuzzTest {
  @TestFactory
  Stream<DynamicTest> anyLineIsARequestOrRefused() {
    return FuzzTests.of(ControlFuzzTest.class);
  }

  static void controlRequest(byte[] input) {
    try {
      NodeRequest<?> request =
          ControlSocketJsonSettings.MAPPER.readValue(new String(input, UTF_8), NodeRequest.class);
      if (request != null) {
        String written = ControlSocketJsonSettings.MAPPER.writeValueAsString(request);
        assertThat(ControlSocketJsonSettings.MAPPER.readValue(written, NodeRequest.class))
            .isEqualTo(request);
      }
    } catch (JacksonException e) {
      assertThat(e.getOriginalMessage()).isNotBlank();
    }
  }
}
