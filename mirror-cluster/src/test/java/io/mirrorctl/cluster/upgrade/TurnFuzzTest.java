package io.mirrorctl.cluster.upgrade;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.dlm.store.Bytes;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

class TurnFuzzTest {
  @TestFactory
  Stream<DynamicTest> anyRecordIsReadOrRefused() {
    return FuzzTests.of(TurnFuzzTest.class);
  }

  static void turnRecord(byte[] input) {
    Bytes bytes = Bytes.of(input);
    TurnRecord.decode(bytes).ifPresent(record -> assertThat(record.encode()).isEqualTo(bytes));
  }
}
