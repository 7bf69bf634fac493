package io.mirrorctl.cli.command.watch;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

class IncidentFuzzTest {
  @TestFactory
  Stream<DynamicTest> anyTextIsParsedOrIgnored() {
    return FuzzTests.of(IncidentFuzzTest.class);
  }

  /** Encoding may omit the descriptions, but it must keep what has been reported. */
  static void incident(byte[] input) {
    Incident.decode(new String(input, UTF_8))
        .ifPresent(incident -> {
          Incident stored = Incident.decode(incident.encode()).orElseThrow();
          assertThat(stored.opening()).isEqualTo(incident.opening());
          assertThat(stored.claim()).isEqualTo(incident.claim());
          assertThat(stored.entries().keySet()).isEqualTo(incident.entries().keySet());
          incident
              .entries()
              .forEach((key, entry) ->
                  assertThat(stored.entries().get(key))
                      .isIn(
                          entry,
                          new Incident.Entry(
                              entry.state(),
                              entry.severity(),
                              entry.array(),
                              "",
                              entry.notice(),
                              "")));
        });
  }
}
