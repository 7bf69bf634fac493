package io.mirrorctl.node.daemon.pools;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the record in which a node publishes its pools. */
class PoolRegistryFuzzTest {
  @TestFactory
  Stream<DynamicTest> aRecordIsUnderstoodOrRefused() {
    return FuzzTests.of(PoolRegistryFuzzTest.class);
  }

  static void poolRecord(byte[] input) {
    PoolRegistry.Entry entry;
    try {
      entry = PoolRegistry.Entry.parse(new String(input, UTF_8));
    } catch (IllegalArgumentException refused) {
      return;
    }
    assertThat(PoolRegistry.Entry.parse(entry.text())).isEqualTo(entry);
  }
}
