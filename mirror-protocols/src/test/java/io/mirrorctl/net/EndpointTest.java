package io.mirrorctl.net;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class EndpointTest {

  @Test
  void namesAddressesAndPathsAreUnderstood() {
    assertThat(Endpoint.parse("localhost:10809")).isEqualTo(new Endpoint.Tcp("localhost", 10809));
    assertThat(Endpoint.parse("[::1]:0")).isEqualTo(new Endpoint.Tcp("::1", 0));
    assertThat(Endpoint.parse(":10809")).isEqualTo(new Endpoint.Tcp("", 10809));
    assertThat(Endpoint.parse("unix:/run/a b:c"))
        .isEqualTo(new Endpoint.Unix(Path.of("/run/a b:c")));
  }

  @ParameterizedTest
  @ValueSource(strings = {"localhost:1", "[fe80::1]:65535", ":10809", "unix:/run/x"})
  void aFormattedEndpointCanBeParsed(String text) {
    assertThat(Endpoint.parse(text)).hasToString(text);
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "localhost", "::1:5", "host:65536", "host:x", "host:-1", "unix:"})
  void anInvalidAddressIsRefusedAndQuotedInTheMessage(String text) {
    assertThatThrownBy(() -> Endpoint.parse(text))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("address \"" + text + "\"");
  }

  @Test
  void aSocketIsFoundFromOtherDirectoriesToo() {
    assertThat(Endpoint.parse("unix:n1.nbd").fromAnywhere().toString())
        .isEqualTo("unix:" + Path.of("n1.nbd").toAbsolutePath());
    assertThat(Endpoint.parse("127.0.0.1:1").fromAnywhere().toString()).isEqualTo("127.0.0.1:1");
  }
}
