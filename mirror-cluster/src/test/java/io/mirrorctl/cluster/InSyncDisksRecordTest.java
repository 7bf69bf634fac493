package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import java.util.UUID;
import org.junit.jupiter.api.Test;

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
}
