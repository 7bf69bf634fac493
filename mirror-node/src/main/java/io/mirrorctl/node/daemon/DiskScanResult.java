package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import java.util.List;
import java.util.Optional;

/**
 * The result of scanning disks for arrays to assemble.
 *
 * @param disks the number of disks examined
 * @param arrays the arrays that were configured or found
 * @param unreadable the disks that could not be read or that might have been reused for other data,
 *     each with the reason
 */
public record DiskScanResult(int disks, List<Entry> arrays, List<String> unreadable) {

  public DiskScanResult {
    arrays = List.copyOf(arrays);
    unreadable = List.copyOf(unreadable);
  }

  /** The outcome of a scan for one array. Command output shows the name of the enum constant. */
  public enum Outcome {
    /** The scan has started the array. */
    ASSEMBLED,
    /** The array was already running. */
    RUNNING,
    /** The array should have been started, but was not. */
    FAILED,
    /** The array is not intended for this node. */
    FOREIGN
  }

  /**
   * The result for one array.
   *
   * @param name the name on this node, or the name in the superblocks if the node does not have the
   *     array
   * @param uuid the UUID in mdadm's format; empty if none of its disks was found
   * @param reason why the array is not running
   */
  @JsonInclude(JsonInclude.Include.ALWAYS)
  public record Entry(
      String name, Optional<String> uuid, Outcome outcome, Optional<String> reason) {}

  /** Returns whether all arrays that this node is meant to run are now running. */
  public boolean complete() {
    return arrays.stream().noneMatch(array -> array.outcome() == Outcome.FAILED);
  }
}
