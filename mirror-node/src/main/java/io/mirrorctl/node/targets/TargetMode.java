package io.mirrorctl.node.targets;

import com.fasterxml.jackson.annotation.JsonProperty;
import io.mirrorctl.scsi.protocol.AccessState;
import java.util.stream.Stream;

/**
 * How all heads of a cluster serve a target at the same time. Of each LUN one of them is the
 * master, which initiators prefer; the mode says what the others do.
 */
public enum TargetMode {
  /** They serve it as well, and initiators use them when the master is away. */
  @JsonProperty("active-active")
  ACTIVE_ACTIVE("active-active", AccessState.NON_OPTIMIZED),
  /** They are as good as the master. */
  @JsonProperty("active-active-balanced")
  BALANCED("active-active", AccessState.OPTIMIZED),
  /** They report information about it, and let initiators reserve it. */
  @JsonProperty("active-standby")
  ACTIVE_STANDBY("active-standby", AccessState.STANDBY),
  /** They say no more than that they have it. */
  @JsonProperty("active-unavailable")
  ACTIVE_UNAVAILABLE("active-unavailable", AccessState.UNAVAILABLE),
  /** They have the master carry out what comes to them. */
  @JsonProperty("proxy")
  PROXY("proxy", AccessState.NON_OPTIMIZED);

  private final String word;
  private final AccessState others;

  TargetMode(String word, AccessState others) {
    this.word = word;
    this.others = others;
  }

  /**
   * The mode of this name.
   *
   * @param balanced whether all heads are to be as good as the master, if they can
   * @throws IllegalArgumentException if there is none
   */
  public static TargetMode of(String word, boolean balanced) {
    return Stream.of(values())
        .filter(mode -> mode.word.equals(word) && (mode == BALANCED) == balanced)
        .findFirst()
        .orElseThrow(() ->
            new IllegalArgumentException(
                "no mode %s: it is active-active, active-standby, active-unavailable or proxy"
                    .formatted(word)));
  }

  /** As {@code target create --mode} has it. */
  public String word() {
    return word;
  }

  /** How heads that are not the master show a LUN. */
  AccessState others() {
    return others;
  }

  /** Whether several heads write at a time, which only an array does that orders their writes. */
  boolean needsOrder() {
    return others.isActive() && this != PROXY;
  }
}
