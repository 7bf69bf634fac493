package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.Bytes;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the decoding of membership entries. */
class MemberFuzzTest {
  private interface Reader {
    Bytes readAndWrite(Bytes bytes) throws UnreadableRecordException;
  }

  @TestFactory
  Stream<DynamicTest> anyEntryIsReadOrRefused() {
    return FuzzTests.of(MemberFuzzTest.class);
  }

  static void clusterView(byte[] input) {
    check(input, bytes -> ClusterViewCodec.encode(ClusterViewCodec.decode("p", bytes)));
  }

  static void clusterRecord(byte[] input) {
    check(input, bytes -> StoredClusterSettings.decode("p", bytes).encode());
  }

  static void memberRecord(byte[] input) {
    check(input, bytes -> NodeMembershipRecord.decode("p", bytes).encode());
  }

  /** Checks that each value has exactly one encoding. */
  private static void check(byte[] input, Reader reader) {
    Bytes bytes = Bytes.of(input);
    try {
      assertThat(reader.readAndWrite(bytes)).isEqualTo(bytes);
    } catch (UnreadableRecordException e) {
      assertThat(e).hasMessageStartingWith("p: ");
    }
  }
}
