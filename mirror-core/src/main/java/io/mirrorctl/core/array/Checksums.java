package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.integrity.AutomaticConversion;
import io.mirrorctl.core.array.internal.integrity.BackgroundChecksumUpdater;
import io.mirrorctl.core.array.internal.integrity.ChecksumConversion;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.util.Optional;

/**
 * The interface that turns the checksums of an array on and off, and reports their status. When
 * members differ, checksums identify the correct copy; see docs/protocols/checksums.md.
 *
 * <p>Threading: any thread.
 */
public final class Checksums {
  /** A former setting, which has no effect, because all reads are verified. */
  @Api
  public enum Verify {
    /** Means the same as {@link #ALL}. */
    CACHED,
    /** Verifies all reads. */
    ALL
  }

  /**
   * The checksum coverage of an array, and the errors found since the array was assembled on this
   * node.
   *
   * @param coveredBytes the number of bytes that have checksums; the remaining checksums are
   *     computed in the background
   * @param verify always {@link Verify#ALL}
   * @param wrongBlocks for each disk, the number of 4096-byte blocks that were incorrect on that
   *     disk and correct on another
   * @param unresolvedBlocks the number of times that a block did not match its checksum on any disk
   */
  public record Status(
      long coveredBytes,
      Verify verify,
      ImmutableMap<String, Long> wrongBlocks,
      long unresolvedBlocks) {}

  private final ArrayChecksumManager checksums;

  Checksums(ArrayChecksumManager checksums) {
    this.checksums = checksums;
  }

  /** Returns the checksum work that must be done in the background. */
  public BackgroundChecksumUpdater work() {
    return checksums.updater();
  }

  /** Returns whether the array has checksums. */
  public boolean isEnabled() {
    return checksums.isEnabled();
  }

  /** Returns the kind of the checksums, or empty if the array has none. */
  public Optional<ChecksumKind> kind() {
    return checksums.subsystem().map(active -> active.table().kind());
  }

  /**
   * Begins to convert the checksums to the combined kind, without waiting for the sync thread to do
   * so.
   *
   * @throws ArrayException if the array has no checksums or is degraded, or if a node or a pool
   *     server runs an earlier release
   */
  public ChecksumConversion beginConversion() throws IOException {
    return checksums.beginConversion();
  }

  /** Creates the state with which the sync thread converts the checksums in the background. */
  public AutomaticConversion automaticConversion() {
    return checksums.automaticConversion();
  }

  /** Returns the status of the checksums, or empty if the array has no checksums. */
  public Optional<Status> status() {
    return checksums.status();
  }

  /**
   * Returns whether this node has marked any checksum pages as possibly out of date. If this node
   * leaves, another node must take over those pages.
   */
  public boolean hasMarks() {
    return checksums.hasMarks();
  }

  /**
   * Enables checksums, which are then computed in the background. If the array already has
   * checksums, nothing changes.
   *
   * @throws ArrayException if {@link #checkOn()} fails, or if another node refuses the change
   */
  public void turnOn(Verify reads) throws IOException {
    checksums.turnOn(ChecksumArea.MAX_VALUES_PER_PAGE);
  }

  /**
   * Enables checksums like {@link #turnOn(Verify)}, but with smaller checksum pages. This overload
   * is for simulations of small arrays.
   */
  public void turnOn(Verify reads, int valuesPerPage) throws IOException {
    checksums.turnOn(valuesPerPage);
  }

  /**
   * Verifies that checksums can be enabled for the array.
   *
   * @throws ArrayException if the array has no bitmap, or a disk has no room for checksums
   */
  public void checkOn() throws IOException {
    checksums.checkCanEnable();
  }

  /**
   * Disables checksums. The space that the checksums occupied remains unused until the array grows.
   *
   * @throws ArrayException if another node refuses the change
   */
  public void turnOff() throws IOException {
    checksums.turnOff();
  }
}
