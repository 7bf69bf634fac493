package io.mirrorctl.core.readd;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import java.time.Instant;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class DiskFailureRecordTest {
  private static final DiskId DISK = new DiskId(new UUID(1, 2), 1, "/srv/my disk");
  private static final String STORED =
      """
      mirrorctl-failures 1
      node 7
      disk 00000000-0000-0001-0000-000000000002 1
      name /srv/my disk
      failure NO_SPACE 10 11
      failed-at 1800000000
      ready 7
      error it is still full
      disk 00000000-0000-0001-0000-000000000003 0
      name nbd://h1:10810
      failure NONE 8 8
      returned yes
      """;

  private static DiskFailureRecord fail(
      DiskFailureRecord record, DiskFailureCause cause, long events, long second) {
    return record.withFailure(
        DISK, new DiskFailure(cause, events, events + 1), Instant.ofEpochSecond(second));
  }

  private static DiskFailureCause cause(DiskFailureRecord record) {
    return record.find(DISK.uuid()).orElseThrow().cause();
  }

  @Test
  void theStoredFormIsStable() {
    assertThat(DiskFailureRecord.decode(STORED).encode()).isEqualTo(STORED);
    assertThat(cause(DiskFailureRecord.decode(STORED))).isEqualTo(DiskFailureCause.NO_SPACE);
  }

  @Test
  void sparesAndBaselinesAreStoredInTheErrorLine() {
    String stored =
        STORED
            .replace("still full", "still full [baseline 9 40 0]")
            .replace("returned yes", "error  [spare]\nreturned yes");
    DiskFailureRecord record = DiskFailureRecord.decode(stored);

    assertThat(record.encode()).isEqualTo(stored);
    assertThat(record.disks())
        .map(DiskFailureHistory::lastError)
        .containsExactly("it is still full", "");
    assertThat(record.disks()).map(DiskFailureHistory::spare).containsExactly(false, true);
    assertThat(record.disks().getFirst().baseline())
        .contains(new BitmapBaseline(9, ImmutableList.of(40L, 0L)));
    assertThat(
            fail(record, DiskFailureCause.DISK_ERROR, 10, 0)
                .find(DISK.uuid())
                .orElseThrow()
                .baseline())
        .isEmpty();
  }

  @Test
  void anUnreadableRecordPermitsNothing() {
    for (String text :
        List.of("", STORED.replace("failures 1", "failures 2"), STORED.substring(0, 100))) {
      assertThat(DiskFailureRecord.decode(text)).isEqualTo(DiskFailureRecord.EMPTY);
    }
  }

  @Test
  void lateReportsNeitherWeakenACauseNorReviveAFailure() {
    DiskFailureRecord record = fail(DiskFailureRecord.EMPTY, DiskFailureCause.DISK_ERROR, 10, 0);
    assertThat(fail(record, DiskFailureCause.UNREACHABLE, 10, 0)).isEqualTo(record);
    assertThat(record.withDiskInUse(DISK, 10)).isEqualTo(record);
    assertThat(cause(fail(record.withDiskInUse(DISK, 12), DiskFailureCause.UNREACHABLE, 10, 0)))
        .isEqualTo(DiskFailureCause.NONE);
  }

  @ParameterizedTest
  @CsvSource({
    "UNREACHABLE, 100, FLAPPING",
    "UNREACHABLE, 130, UNREACHABLE",
    "SHUTDOWN, 1, SHUTDOWN",
    "NO_SPACE, 1, NO_SPACE"
  })
  void onlyFrequentTimeoutsCountAsFlapping(
      DiskFailureCause cause, long seconds, DiskFailureCause expected) {
    DiskFailureRecord record = DiskFailureRecord.EMPTY;
    for (long i = 0; i < 6; i++) {
      record = fail(record.withDiskInUse(DISK, 10 * i), cause, 10 * i, seconds * i);
    }
    assertThat(cause(record)).isEqualTo(expected);
    assertThat(cause(fail(record.withDiskInUse(DISK, 60), cause, 60, seconds * 6)))
        .isEqualTo(cause);
  }
}
