package io.mirrorctl.node.daemon.health;

import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.daemon.ProblemCode;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;
import java.util.function.LongSupplier;

/**
 * Follows the usage of the file systems on this host's attached arrays, and reports those that are
 * running out of space or inodes.
 *
 * <p>Threading: any thread. No method blocks.
 */
final class FileSystemMonitor {

  /**
   * A warning lasts down to this usage, so that a file system near the threshold raises only one
   * alert.
   */
  private static final int RECOVERY_PERCENT = FileSystemUsage.WARNING_PERCENT - 2;

  private static final Duration PUBLISH_INTERVAL = Duration.ofMinutes(1);

  /** The size of a block group, which is the unit in which ext4 gains inodes. */
  private static final long SMALL_STEP = 128 << 20;

  private static final long LARGE_STEP = 1 << 30;

  private final LongSupplier clockMillis;
  private List<FileSystemUsage> current = List.of();
  private List<FileSystemUsage> filling = List.of();
  private List<FileSystemUsage> published = List.of();
  private long publishedMillis;

  FileSystemMonitor(LongSupplier clockMillis) {
    this.clockMillis = clockMillis;
  }

  synchronized void update(List<FileSystemUsage> measured) {
    List<String> warned = filling.stream().map(FileSystemUsage::directory).toList();
    current = measured;
    filling =
        measured.stream()
            .filter(one ->
                one.reaches(
                    warned.contains(one.directory())
                        ? RECOVERY_PERCENT
                        : FileSystemUsage.WARNING_PERCENT))
            .toList();
    long now = clockMillis.getAsLong();
    if (now - publishedMillis >= PUBLISH_INTERVAL.toMillis()
        || !rounded(measured).equals(rounded(published))) {
      published = measured;
      publishedMillis = now;
    }
  }

  private static List<List<Object>> rounded(List<FileSystemUsage> all) {
    return all.stream()
        .map(one ->
            List.<Object>of(
                one.array(),
                one.directory(),
                one.readOnly(),
                one.stale(),
                one.bytes().total(),
                one.bytes().percent(),
                one.inodes().percent()))
        .toList();
  }

  synchronized List<FileSystemUsage> current() {
    return current;
  }

  /**
   * Returns the values for the other nodes. Each change costs a write to ZooKeeper, so changes
   * below one percent are delayed.
   */
  synchronized List<FileSystemUsage> published() {
    return published;
  }

  /**
   * Returns a finding for each file system that is full or nearly full.
   *
   * @param volumeBytes returns the size of a volume, or empty for another array
   */
  synchronized List<HealthFinding> findProblems(Function<String, Optional<Long>> volumeBytes) {
    return filling.stream().map(one -> finding(one, volumeBytes.apply(one.array()))).toList();
  }

  private static HealthFinding finding(FileSystemUsage usage, Optional<Long> volumeBytes) {
    var finding =
        new HealthFinding(
            usage.full() ? ProblemCode.FILE_SYSTEM_FULL : ProblemCode.FILE_SYSTEM_SPACE_LOW,
            usage.array(),
            usage.directory(),
            "The file system of %s at %s on %s %s"
                .formatted(
                    usage.array(), usage.directory(), usage.host(), usage.describeShortage()));
    if (!usage.resizable()) {
      return finding.advice(
          "Delete files in it, or grow the array and then enlarge the file system, and its partition if it has one, with their own tools.");
    }
    return finding
        .advice(
            "Delete files in it, or %s:"
                .formatted(
                    volumeBytes.isPresent()
                        ? "enlarge it"
                        : "enlarge the array's disks and then run"))
        .command(
            "mirrorctl grow %s --size %s --resize-fs",
            usage.array(), volumeBytes.map(bytes -> suggestedSize(usage, bytes)).orElse("max"));
  }

  /** Returns a size that ends the warning. It is absolute, so that the command can be repeated. */
  private static String suggestedSize(FileSystemUsage usage, long volumeBytes) {
    long needed = usage.bytes().total() + usage.bytes().total() / 4 + SMALL_STEP;
    long step = needed > 4 * LARGE_STEP ? LARGE_STEP : SMALL_STEP;
    // The volume may already have grown without its file system.
    long mebibytes =
        Math.ceilDiv(
            volumeBytes >= needed ? volumeBytes : Math.ceilDiv(needed, step) * step, 1 << 20);
    return mebibytes % 1024 == 0 ? mebibytes / 1024 + "G" : mebibytes + "M";
  }
}
