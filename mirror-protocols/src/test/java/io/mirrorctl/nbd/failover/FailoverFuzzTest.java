package io.mirrorctl.nbd.failover;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.nbd.failover.FailoverRecord.Cause;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the requests that hosts send, and pins the stored format of the record. */
class FailoverFuzzTest {
  private static final String STORED =
      """
      {"version":1,"name":"vol","settings":{"--at":"/data"},"term":2,"renewals":70,\
      "holder":{"client":"00000000-0000-0002-6661-696c00000007","host":"h2","leaseMillis":15000,\
      "running":true,"connected":true},"vacancy":null,"hosts":[{"host":"h1","state":"ONLINE",\
      "served":true,"failure":{"reason":"why","abstains":true},"run":-5,"sequence":9}],\
      "paused":false,"move":{"id":3,"to":"h1","force":false,\
      "reason":{"cause":"REQUEST","detail":"text"},"accepted":false},\
      "failedMove":{"id":1,"reason":"busy"},"lastMove":{"from":"h1","to":"h2",\
      "reason":{"cause":"SILENCE","detail":"text"},"move":0,"time":"2026-01-01T00:00:00Z"}}\
      """;

  @Test
  void theStoredFormatIsStable() throws IOException {
    FailoverRecord record = FailoverCodec.decode(STORED, FailoverRecord.class);

    assertThat(record.lastMove().orElseThrow().reason().cause()).isEqualTo(Cause.SILENCE);
    assertThat(FailoverCodec.encode(record)).isEqualTo(STORED);
    for (String required : List.of("\"term\":2,", "\"name\":\"vol\",")) {
      assertThatIOException()
          .isThrownBy(
              () -> FailoverCodec.decode(STORED.replace(required, ""), FailoverRecord.class));
    }
  }

  @Tag("slow")
  @TestFactory
  Stream<DynamicTest> requestsAreRefusedOrLeaveAReadableRecord() {
    return FuzzTests.of(FailoverFuzzTest.class);
  }

  static void failoverRequests(byte[] input) throws IOException {
    List<FailoverRequest> requests;
    try {
      requests =
          FailoverCodec.decode(new String(input, UTF_8), FailoverCodec.Requests.class).requests();
    } catch (IOException e) {
      assertThat(e.getMessage()).isNotBlank();
      return;
    }
    var now = new AtomicLong(Duration.ofMinutes(1).toNanos());
    var clock =
        new FailoverObserver.Clock() {
          @Override
          public long nanos() {
            return now.get();
          }

          @Override
          public boolean isSettled() {
            return true;
          }
        };
    var observer = new FailoverObserver(clock, 0, Duration.ofSeconds(15));
    observer.observeRunning(true);
    for (FailoverRequest request : requests) {
      now.addAndGet(Duration.ofSeconds(3).toNanos());
      try {
        FailoverRules.apply(observer, request, true, Instant.EPOCH).ifPresent(observer::observe);
      } catch (FailoverRules.RuleViolation e) {
        assertThat(e.getMessage()).isNotBlank();
      }
      FailoverRecord record = observer.record();
      assertThat(record.holder().isPresent() && record.vacancy().isPresent()).isFalse();
      assertThat(FailoverCodec.decode(FailoverCodec.encode(record), FailoverRecord.class))
          .isEqualTo(record);
    }
  }
}
