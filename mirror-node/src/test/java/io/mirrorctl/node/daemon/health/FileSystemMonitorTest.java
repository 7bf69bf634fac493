package io.mirrorctl.node.daemon.health;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.daemon.FileSystemUsage.Amount;
import io.mirrorctl.node.daemon.Problem;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class FileSystemMonitorTest {
  private long now;
  private final FileSystemMonitor monitor = new FileSystemMonitor(() -> now);

  private static FileSystemUsage usage(
      long mebibytes, long free, long freeInodes, boolean readOnly) {
    return new FileSystemUsage(
        "vol",
        "h1",
        "/data",
        "xfs",
        readOnly,
        true,
        new Amount(mebibytes << 20, (mebibytes - free) << 20, free << 20),
        new Amount(1000, 1000 - freeInodes, freeInodes),
        false);
  }

  private Optional<Problem> problem(FileSystemUsage usage, Optional<Long> volumeBytes) {
    monitor.update(List.of(usage));
    return monitor.findProblems(_ -> volumeBytes).stream()
        .map(one -> one.toProblem("n1", Instant.EPOCH, false))
        .findFirst();
  }

  @ParameterizedTest
  @CsvSource({
    "1000, 110, 110, false,",
    "1000, 100, 900, false, file-system-space-low",
    "1000, 900, 100, false, file-system-space-low",
    "1000, 15, 900, false, file-system-full",
    "1000, 900, 0, false, file-system-full",
    "1000000, 5000, 900, false, file-system-space-low",
    "50, 40, 900, false,",
    "1000, 0, 0, true,"
  })
  void spaceAndInodesDecideTheProblem(
      long size, long free, long inodes, boolean readOnly, String code) {
    assertThat(problem(usage(size, free, inodes, readOnly), Optional.empty()).map(Problem::code))
        .isEqualTo(Optional.ofNullable(code));
  }

  @Test
  void aWarningDoesNotFlapAtItsThreshold() {
    assertThat(
            Stream.of(110, 100, 110, 130, 110)
                .map(free -> problem(usage(1000, free, 900, false), Optional.empty()).isPresent()))
        .containsExactly(false, true, true, false, false);
  }

  @ParameterizedTest
  @CsvSource({"236, 300, 512M", "10000, 10240, 13G", "10000, 51200, 50G", "236, , max"})
  void theAdviceLeavesRoomAndUsesAnEarlierGrow(long size, Long volume, String advised) {
    assertThat(
            problem(
                    usage(size, 0, 900, false),
                    Optional.ofNullable(volume).map(mebibytes -> mebibytes << 20))
                .flatMap(Problem::command))
        .contains("mirrorctl grow vol --size " + advised + " --resize-fs");
  }

  @Test
  void smallChangesArePublishedOnceAMinute() {
    List<FileSystemUsage> first = List.of(usage(1000, 505, 900, false));
    List<FileSystemUsage> second = List.of(usage(1000, 504, 900, false));
    monitor.update(first);
    monitor.update(second);
    assertThat(monitor.published()).isEqualTo(first);
    now += 60_000;
    monitor.update(second);
    assertThat(monitor.published()).isEqualTo(second);
    monitor.update(List.of());
    assertThat(monitor.published()).isEmpty();
  }
}
