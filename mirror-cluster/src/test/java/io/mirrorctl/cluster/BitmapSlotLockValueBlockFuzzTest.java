package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.dlm.store.Bytes;
import java.util.Arrays;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the data that nodes store in the value blocks of their slots. */
class BitmapSlotLockValueBlockFuzzTest {
  @TestFactory
  Stream<DynamicTest> anyBlockIsReadOrRefused() {
    return FuzzTests.of(BitmapSlotLockValueBlockFuzzTest.class);
  }

  static void slotBlock(byte[] input) {
    Bytes bytes = Bytes.of(Arrays.copyOf(input, 64));
    try {
      assertThat(BitmapSlotLockValueBlock.decode(bytes).encode()).isEqualTo(bytes);
    } catch (IllegalArgumentException e) {
      assertThat(e.getMessage()).isNotBlank();
    }
  }
}
