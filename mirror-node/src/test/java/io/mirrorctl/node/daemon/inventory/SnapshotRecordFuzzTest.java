package io.mirrorctl.node.daemon.inventory;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.volume.state.ScheduleRecord;
import io.mirrorctl.volume.state.SnapshotPolicy;
import io.mirrorctl.volume.state.SnapshotRecord;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.io.TempDir;

/** Pins the stored format of a snapshot's record, and fuzzes its decoder. */
class SnapshotRecordFuzzTest {
  private static final UUID KEY = new UUID(1, 2);
  private static final String STORED =
      """
      {"version":1,"volume":"db","name":"monday","uuid":"00000000-0000-0001-0000-000000000002",\
      "array":"00000000-0000-0003-0000-000000000004","state":"READY","timeMillis":1767061200000,\
      "sizeBytes":4194304,"sectorBytes":512,"owner":-1,\
      "pools":["00000000-0000-0005-0000-000000000006"]}
      """;

  @Test
  void theStoredFormatIsStable() throws IOException {
    SnapshotRecord record = SnapshotRecordStore.decode(KEY.toString(), STORED);

    assertThat(record.label()).isEqualTo("db@monday");
    assertThat(record.pools()).isEqualTo(List.of(new UUID(5, 6)));
    assertThat(VersionedJsonCodec.encode(record)).isEqualTo(STORED);
  }

  @Test
  void anUnreadableRecordIsNeitherListedNorReplaced(@TempDir Path directory) throws IOException {
    var other = new UUID(7, 8);
    Files.writeString(directory.resolve(KEY + ".json"), STORED);
    Path misplaced = Files.writeString(directory.resolve(other + ".json"), STORED);
    var store = new SnapshotRecordStore(true, () -> new FileRecordStore(directory), () -> {});

    assertThat(store.readAll()).containsOnlyKeys(KEY);
    assertThatThrownBy(() -> store.update(other, _ -> Optional.empty()))
        .isInstanceOf(IOException.class);
    assertThat(misplaced).hasContent(STORED);
  }

  @TestFactory
  Stream<DynamicTest> aRecordIsRefusedOrCanBeStoredAgain() {
    return FuzzTests.of(SnapshotRecordFuzzTest.class);
  }

  static void scheduleRecord(byte[] input) {
    ScheduleRecord record;
    try {
      record = VersionedJsonCodec.decode(new String(input, UTF_8), ScheduleRecord.class);
    } catch (IOException e) {
      assertThat(e.getMessage()).isNotBlank();
      return;
    }
    assertThat(SnapshotPolicy.parse(record.policy().toString())).isEqualTo(record.policy());
  }

  static void snapshotRecord(byte[] input) throws IOException {
    SnapshotRecord record;
    try {
      record = SnapshotRecordStore.decode(KEY.toString(), new String(input, UTF_8));
    } catch (IOException e) {
      assertThat(e.getMessage()).isNotBlank();
      return;
    }
    assertThat(SnapshotRecordStore.decode(KEY.toString(), VersionedJsonCodec.encode(record)))
        .isEqualTo(record);
  }
}
