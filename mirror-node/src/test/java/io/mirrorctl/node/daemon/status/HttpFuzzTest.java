package io.mirrorctl.node.daemon.status;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the requests that HTTP clients send to a node. */
class HttpFuzzTest {
  @TestFactory
  Stream<DynamicTest> anyInputIsARequestOrRefused() {
    return FuzzTests.of(HttpFuzzTest.class);
  }

  static void httpRequest(byte[] input) {
    try {
      HttpRequest request = HttpRequest.read(new ByteArrayInputStream(input));
      assertThat(request.method()).isNotEmpty();
    } catch (HttpRequest.MalformedRequestException | IOException e) {
      assertThat(e.getMessage()).isNotBlank();
    }
  }
}
