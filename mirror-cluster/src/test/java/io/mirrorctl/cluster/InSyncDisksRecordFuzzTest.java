package io.mirrorctl.cluster;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

class InSyncDisksRecordFuzzTest {
  @TestFactory
  Stream<DynamicTest> anyTextIsParsedOrRejected() {
    return FuzzTests.of(InSyncDisksRecordFuzzTest.class);
  }

  static void inSyncRecord(byte[] input) {
    InSyncDisksRecord record;
    try {
      record = InSyncDisksRecord.decode(new String(input, UTF_8));
    } catch (IllegalArgumentException e) {
      assertThat(e.getMessage()).isNotBlank();
      return;
    }
    assertThat(InSyncDisksRecord.decode(record.encode())).isEqualTo(record);
  }
}
