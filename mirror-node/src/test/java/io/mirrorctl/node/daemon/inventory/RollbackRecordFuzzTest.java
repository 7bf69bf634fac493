package io.mirrorctl.node.daemon.inventory;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.volume.state.RollbackRecord;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

/** Pins the stored format of a rollback's record, and fuzzes its decoder. */
class RollbackRecordFuzzTest {
  private static final String STORED =
      """
      {"version":1,"target":"db@monday","undo":"db@before"}
      """;

  @Test
  void theStoredFormatIsStable() {
    var record = new RollbackRecord("db@monday", Optional.of("db@before"));
    assertThat(VolumeRecordStore.rollbackIn(STORED)).contains(record);
    assertThat(VersionedJsonCodec.encode(record)).isEqualTo(STORED);
    assertThat(VolumeRecordStore.rollbackIn(STORED.replace("monday", "two words"))).isEmpty();
    assertThat(VolumeRecordStore.rollbackIn(STORED.replace(":1", ":2"))).isEmpty();
  }

  @TestFactory
  Stream<DynamicTest> aRecordIsIgnoredOrCanBeStoredAgain() {
    return FuzzTests.of(RollbackRecordFuzzTest.class);
  }

  static void rollbackRecord(byte[] input) {
    Optional<RollbackRecord> record = VolumeRecordStore.rollbackIn(new String(input, UTF_8));
    assertThat(record.map(VersionedJsonCodec::encode).flatMap(VolumeRecordStore::rollbackIn))
        .isEqualTo(record);
  }
}
