package io.mirrorctl.node.daemon.status;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.node.daemon.HttpAddress;
import io.netty.buffer.Unpooled;
import io.netty.channel.embedded.EmbeddedChannel;
import io.netty.handler.codec.http.HttpRequest;
import java.io.IOException;
import java.time.Instant;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the requests that HTTP clients send to a node. */
class HttpFuzzTest {
  private static final HttpEndpoint.Source SOURCE =
      new NodeStatusPublisher.JoiningStatus("n1", Instant.EPOCH);
  private static final Optional<HttpAddress> LOCAL = Optional.of(HttpAddress.parse(":9809"));

  @TestFactory
  Stream<DynamicTest> anyInputIsARequestOrRefused() {
    return FuzzTests.of(HttpFuzzTest.class);
  }

  static void httpRequest(byte[] input) throws IOException {
    var channel = new EmbeddedChannel(HttpConnection.newDecoder());
    channel.writeInbound(Unpooled.wrappedBuffer(input));
    if (channel.readInbound() instanceof HttpRequest request) {
      HttpConnection.Response response = HttpEndpoint.route(request, SOURCE, LOCAL);
      assertThat(response.status()).isIn(200, 400, 404, 405, 503);
      assertThat(response.status() == 200 || !response.body().isBlank()).isTrue();
    }
    channel.finishAndReleaseAll();
  }
}
