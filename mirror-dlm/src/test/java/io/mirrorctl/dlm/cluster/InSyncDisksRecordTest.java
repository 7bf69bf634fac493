package io.mirrorctl.dlm.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableMap;
import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.array.ClusterPort.AvailableDisks;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import java.util.Map;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class InSyncDisksRecordTest {
  private static final String TEXT =
      """
      mirrorctl-in-sync 1
      events 20
      member 00000000-0000-0000-0000-000000000002 /srv/disk b
      dropped 00000000-0000-0000-0000-000000000001 10
      """;

  private static InSyncMembers only(int device, String name, long events) {
    return new InSyncMembers(events, ImmutableMap.of(new UUID(0, device), name));
  }

  @Test
  void theLayoutIsStable() {
    InSyncDisksRecord record =
        InSyncDisksRecord.of(only(1, "a", 10)).with(only(2, "/srv/disk b", 20));

    assertThat(record.encode()).isEqualTo(TEXT);
    assertThat(InSyncDisksRecord.decode(TEXT)).isEqualTo(record);
  }

  @Test
  void extensionsAreIgnoredAndNotCopied() {
    assertThat(InSyncDisksRecord.decode(TEXT + "extension complete yes\n").encode())
        .isEqualTo(TEXT);
  }

  @Test
  void aLineBreakInANameDoesNotDamageTheRecord() {
    String text = InSyncDisksRecord.of(only(1, "a\nb", 1)).encode();

    assertThat(InSyncDisksRecord.decode(text).members()).isEqualTo(only(1, "a?b", 1));
  }

  @Test
  void onlyTheMostRecentlyDroppedDisksAreKept() {
    InSyncDisksRecord record = InSyncDisksRecord.of(only(0, "disk", 0));
    for (int device = 1; device <= 100; device++) {
      record = record.with(only(device, "disk", device));
    }

    assertThat(record.dropped())
        .hasSize(InSyncDisksRecord.MAX_DROPPED)
        .containsKey(new UUID(0, 99));
  }

  @Test
  void anAbandonedDiskDoesNotOverrideTheDiskOfAForcedStart() {
    InSyncDisksRecord record = InSyncDisksRecord.of(only(1, "a", 30)).with(only(2, "b", 15));
    Superblock a = Superblock.builder().deviceUuid(new UUID(0, 1)).events(30).build();
    Map<UUID, Long> events = Map.of(a.deviceUuid(), 30L, new UUID(0, 2), 15L);

    assertThat(record.forbidsStartFrom(new AvailableDisks(events, Map.of("a", a), false))).isTrue();
  }

  @ParameterizedTest(name = "{0}")
  @CsvSource({
    "a member, 2, 20, false, true, false",
    "a member after a crash before its superblock was written, 2, 18, false, true, false",
    "a member that was restored from a snapshot, 2, 17, false, true, true",
    "a failed disk, 1, 10, false, true, true",
    "a disk that a forced start abandoned, 1, 10, false, false, true",
    "a failed disk that received the last superblock, 1, 20, false, true, true",
    "a disk with an interrupted change, 1, 21, true, true, true",
    "a disk that failed before there was a record, 3, 5, false, true, true",
    "a disk that Linux re-added, 1, 21, false, true, false",
    "a disk that Linux started alone, 1, 11, false, false, false",
    "an array that was re-created with the same UUID, 3, 0, false, false, false"
  })
  void theRecordDeterminesWhetherADiskIsStale(
      String what, int device, long events, boolean interrupted, boolean missing, boolean stale) {
    Superblock disk =
        Superblock.builder()
            .with(SuperblockFeature.CLUSTERED)
            .raidDisks(2)
            .devRoles(ImmutableIntArray.of(0, 1))
            .deviceUuid(new UUID(0, device))
            .events(events)
            .recoveryOffset(interrupted ? 0b10 : 0)
            .build();

    assertThat(InSyncDisksRecord.decode(TEXT).isStale(disk, missing)).as(what).isEqualTo(stale);
  }
}
