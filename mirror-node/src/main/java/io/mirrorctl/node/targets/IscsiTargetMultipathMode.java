package io.mirrorctl.node.targets;

import com.fasterxml.jackson.annotation.JsonProperty;
import io.mirrorctl.scsi.protocol.AccessState;
import java.util.stream.Stream;

/**
 * The ways in which the heads of a cluster can serve a target concurrently. Each LUN has one master
 * head, which initiators prefer. The mode determines how the heads other than the master handle
 * commands for a LUN.
 */
public enum IscsiTargetMultipathMode {
  /**
   * The heads other than the master also serve the LUN, and initiators use them when the master is
   * unreachable.
   */
  @JsonProperty("active-active")
  ACTIVE_ACTIVE("active-active", AccessState.NON_OPTIMIZED),
  /** All heads serve the LUN and report the ALUA state active/optimized. */
  @JsonProperty("active-active-balanced")
  BALANCED("active-active", AccessState.OPTIMIZED),
  /**
   * The heads other than the master are in the ALUA standby state: they accept inquiries and
   * reservations, but no reads or writes.
   */
  @JsonProperty("active-standby")
  ACTIVE_STANDBY("active-standby", AccessState.STANDBY),
  /** The heads other than the master report that the LUN exists, but do not serve it. */
  @JsonProperty("active-unavailable")
  ACTIVE_UNAVAILABLE("active-unavailable", AccessState.UNAVAILABLE),
  /** The heads other than the master forward the commands that they receive to the master. */
  @JsonProperty("proxy")
  PROXY("proxy", AccessState.NON_OPTIMIZED);

  private final String word;
  private final AccessState nonMasterState;

  IscsiTargetMultipathMode(String word, AccessState nonMasterState) {
    this.word = word;
    this.nonMasterState = nonMasterState;
  }

  /**
   * Returns the mode with the given name.
   *
   * @param balanced whether initiators should prefer all heads equally; must be false unless the
   *     name is that of {@link #BALANCED}
   * @throws IllegalArgumentException if there is no such mode
   */
  public static IscsiTargetMultipathMode of(String word, boolean balanced) {
    return Stream.of(values())
        .filter(mode -> mode.word.equals(word) && (mode == BALANCED) == balanced)
        .findFirst()
        .orElseThrow(() ->
            new IllegalArgumentException(
                "unknown mode %s: use active-active, active-standby, active-unavailable or proxy"
                    .formatted(word)));
  }

  /** Returns the name of the mode as used by {@code target create --mode}. */
  public String word() {
    return word;
  }

  /** Returns the access state that heads other than the master report for a LUN. */
  AccessState nonMasterState() {
    return nonMasterState;
  }

  /**
   * Returns whether several heads write concurrently in this mode. Such a mode requires an array
   * that serializes overlapping writes from different heads.
   */
  boolean needsWriteOrdering() {
    return nonMasterState.isActive() && this != PROXY;
  }
}
