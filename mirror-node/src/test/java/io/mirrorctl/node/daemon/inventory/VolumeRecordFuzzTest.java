package io.mirrorctl.node.daemon.inventory;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

/** Pins the stored format of a volume's record, and fuzzes its decoder. */
class VolumeRecordFuzzTest {
  private static final String STORED =
      """
      {"version":2,"name":"db","uuid":"ARRAY","state":"READY","sizeBytes":4194304,\
      "sectorBytes":512,"readOnly":false,"coherent":true,"owner":-1,\
      "files":[{"file":{"pool":"POOL","name":"db.ARRAY.0000000000000001"},\
      "replaces":{"pool":"POOL","name":"db.ARRAY.0000000000000002"},\
      "formerName":null,"excluded":false}],\
      "trash":[{"file":{"pool":"POOL","name":"db.ARRAY.0000000000000003"},"reason":"REPLACED"}]}
      """
          .replace("ARRAY", "00000000-0000-0001-0000-000000000002")
          .replace("POOL", "00000000-0000-0003-0000-000000000004");

  @Test
  void theStoredFormatIsStable() throws IOException {
    VolumeRecord record = VolumeRecordStore.decode(STORED);

    assertThat(VolumeRecordStore.isVolume(STORED)).isTrue();
    assertThat(record.files().getFirst().replaces().orElseThrow().fileName().fileId()).isEqualTo(2);
    assertThat(VolumeRecordStore.encode(record)).isEqualTo(STORED);
    assertThatThrownBy(() -> VersionedJsonCodec.decode(STORED, RememberedArrayRecord.class))
        .isInstanceOf(IOException.class);
  }

  @TestFactory
  Stream<DynamicTest> aRecordIsRefusedOrCanBeStoredAgain() {
    return FuzzTests.of(VolumeRecordFuzzTest.class);
  }

  static void volumeRecord(byte[] input) throws IOException {
    VolumeRecord record;
    try {
      record = VolumeRecordStore.decode(new String(input, UTF_8));
    } catch (IOException e) {
      assertThat(e.getMessage()).isNotBlank();
      return;
    }
    assertThat(VolumeRecordStore.decode(VolumeRecordStore.encode(record))).isEqualTo(record);
  }
}
