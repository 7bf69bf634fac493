package io.mirrorctl.nbd;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.core.pool.PoolException;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the requests to the server of a pool, and its replies. */
class PoolProtocolFuzzTest {
  @TestFactory
  Stream<DynamicTest> aTextIsUnderstoodOrRefused() {
    return FuzzTests.of(PoolProtocolFuzzTest.class);
  }

  static void poolRequest(byte[] input) {
    PoolRequest request;
    try {
      request = PoolProtocol.decodeRequest(new String(input, UTF_8));
    } catch (IllegalArgumentException refused) {
      return;
    }
    assertThat(PoolProtocol.decodeRequest(PoolProtocol.encode(request))).isEqualTo(request);
  }

  static void poolReply(byte[] input) throws PoolException {
    PoolReply status;
    try {
      status = PoolProtocol.decodeReply(new String(input, UTF_8), "server");
    } catch (IllegalArgumentException refused) {
      return;
    } catch (PoolException failure) {
      assertThat(failure.getMessage()).doesNotContainPattern("\\p{Cntrl}");
      return;
    }
    assertThat(PoolProtocol.decodeReply(PoolProtocol.encodeSuccess(status), "")).isEqualTo(status);
    if (status instanceof PoolReply.Status(var found)) {
      assertThat(found.space().unpromisedBytes()).isNotNegative();
    }
  }
}
