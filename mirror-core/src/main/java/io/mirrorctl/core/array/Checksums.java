package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksums;
import io.mirrorctl.core.array.internal.integrity.ChecksumWork;
import java.io.IOException;
import java.util.Optional;

/**
 * Turns the checksums of an array on and off, and reports their status. Checksums show which member
 * is correct where members differ; docs/protocols/checksums.md describes them.
 *
 * <p>Threading: any thread.
 */
public final class Checksums {
  /** Selects the client reads that are verified. */
  public enum Verify {
    /** Whole blocks, if their checksums are in memory or cheap to get. */
    CACHED,
    /** All, at the cost of more reads. */
    ALL
  }

  /**
   * How far an array is protected, and what was found since it was assembled on this node.
   *
   * @param coveredBytes how much of the array has checksums; the rest gets them in the background
   * @param wrongBlocks by disk, blocks of 4096 bytes that were wrong there and right on another
   * @param unresolvedBlocks how often a block matched its checksum on no disk
   */
  public record Status(
      long coveredBytes,
      Verify verify,
      ImmutableMap<String, Long> wrongBlocks,
      long unresolvedBlocks) {}

  private final ArrayChecksums checksums;

  Checksums(ArrayChecksums checksums) {
    this.checksums = checksums;
  }

  /** What is to be done in the background. */
  public ChecksumWork work() {
    return checksums.work();
  }

  /** Returns whether the array has checksums. */
  public boolean isEnabled() {
    return checksums.isEnabled();
  }

  /** Empty if the array has no checksums. */
  public Optional<Status> status() {
    return checksums.status();
  }

  /** Whether this node has marked pages: if it leaves, another one has to take them over. */
  public boolean hasMarks() {
    return checksums.hasMarks();
  }

  /**
   * Gives the array checksums, which are then made in the background. If it has them, only changes
   * which reads are verified.
   *
   * @throws ArrayException as {@link #checkOn}, or if another node refuses
   */
  public void turnOn(Verify reads) throws IOException {
    checksums.turnOn(reads);
  }

  /** The same with smaller pages, for simulations of small arrays. */
  public void turnOn(Verify reads, int valuesPerPage) throws IOException {
    checksums.turnOn(reads, valuesPerPage);
  }

  /**
   * Looks whether the array could have checksums.
   *
   * @throws ArrayException if it has no bitmap, or a disk has no room for them
   */
  public void checkOn() throws IOException {
    checksums.checkOn();
  }

  /**
   * The array has no checksums from now on. Their place stays unused until the array grows.
   *
   * @throws ArrayException if another node refuses
   */
  public void turnOff() throws IOException {
    checksums.turnOff();
  }
}
