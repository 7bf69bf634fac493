package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import io.mirrorctl.core.env.ByteSize;
import java.util.Objects;
import java.util.stream.Stream;

/**
 * How full a mounted file system on an attached array is. The names of the components are the JSON
 * keys.
 *
 * @param host the host that has mounted the file system
 * @param resizable whether {@code grow --resize-fs} supports the type and the device of the file
 *     system
 * @param inodes all zero if the file system does not limit the number of files
 * @param stale whether the file system cannot be measured now, so that the values are old
 */
@JsonIgnoreProperties(ignoreUnknown = true)
public record FileSystemUsage(
    String array,
    String host,
    String directory,
    String type,
    boolean readOnly,
    boolean resizable,
    Amount bytes,
    Amount inodes,
    boolean stale) {

  /** The usage from which a file system is nearly full. */
  public static final int WARNING_PERCENT = 90;

  // A full file system is rarely at zero, because programs remove the file that did not fit.
  private static final int FULL_PERCENT = 99;
  private static final long FULL_BYTES = 64 << 20;
  private static final long FULL_INODES = 64;

  /**
   * The bytes or the inodes of a file system.
   *
   * @param available the free amount, without the reserve that only root may use
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Amount(long total, long used, long available) {
    /** Returns the usage as {@code df} computes it. */
    public int percent() {
      return used <= 0 ? 0 : (int) Math.ceil(100.0 * used / (used + available));
    }

    private boolean exhausted(long minimum) {
      return percent() >= FULL_PERCENT && available < minimum;
    }
  }

  public FileSystemUsage {
    Stream.of(array, host, directory, type, bytes, inodes).forEach(Objects::requireNonNull);
  }

  /** Returns a copy whose values are marked as old. */
  public FileSystemUsage asStale() {
    return new FileSystemUsage(
        array, host, directory, type, readOnly, resizable, bytes, inodes, true);
  }

  /**
   * Returns whether the file system is writable, and uses at least this share of its bytes or
   * inodes.
   */
  public boolean reaches(int percent) {
    return !readOnly && Math.max(bytes.percent(), inodes.percent()) >= percent;
  }

  /** Returns whether programs must expect writes or the creation of files to fail. */
  public boolean full() {
    return bytes.exhausted(FULL_BYTES) || inodes.exhausted(FULL_INODES);
  }

  /** Returns a clause such as "is nearly full (93% of its space is used)". */
  public String describeShortage() {
    // XFS allocates inodes from its free space, so it runs out of both together.
    boolean lacksInodes =
        !bytes.exhausted(FULL_BYTES) && (full() || inodes.percent() > bytes.percent());
    return "is %s (%d%% of its %s used)"
        .formatted(
            full() ? "full" : "nearly full",
            (lacksInodes ? inodes : bytes).percent(),
            lacksInodes ? "inodes are" : "space is");
  }

  /** Returns a text such as "45% of 10 GiB and 2% of the inodes used". */
  public String describe() {
    return "%d%% of %s%s used%s"
        .formatted(
            bytes.percent(),
            ByteSize.format(bytes.total()),
            inodes.total() == 0 ? "" : " and %d%% of the inodes".formatted(inodes.percent()),
            stale ? " (outdated)" : "");
  }
}
