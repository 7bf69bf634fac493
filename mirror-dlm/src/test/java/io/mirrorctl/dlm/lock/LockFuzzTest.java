package io.mirrorctl.dlm.lock;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.dlm.lock.BinaryRecordReader.MalformedRecordException;
import io.mirrorctl.dlm.store.Bytes;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the entries of a lockspace. */
class LockFuzzTest {
  @TestFactory
  Stream<DynamicTest> anyEntryIsReadOrRefused() {
    return FuzzTests.of(LockFuzzTest.class);
  }

  static void lockRecord(byte[] input) {
    Bytes bytes = Bytes.of(input);
    try {
      LockRecord record = LockRecordCodec.decode(bytes);
      assertThat(LockRecordCodec.encode(record)).isEqualTo(bytes);
      assertThat(LockRecords.incompatible(record)).isEmpty();
    } catch (MalformedRecordException e) {
      assertThat(e).hasMessageContaining("should be");
    }
  }

  static void lockspaceView(byte[] input) {
    try {
      LockspaceMembershipRecord view = LockspaceViewCodec.decode(Bytes.of(input));
      assertThat(LockspaceViewCodec.decode(LockspaceViewCodec.encode(view))).isEqualTo(view);
      assertThat(view.slots()).hasSizeLessThanOrEqualTo(LockspaceSettings.MAX_SLOTS);
      assertThat(view.dying()).allMatch(slot -> view.slots().get(slot) instanceof SlotState.Member);
    } catch (MalformedRecordException e) {
      assertThat(e).hasMessageContaining("should be");
    }
  }
}
