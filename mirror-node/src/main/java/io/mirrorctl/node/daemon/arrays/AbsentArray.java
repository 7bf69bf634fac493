package io.mirrorctl.node.daemon.arrays;

import java.util.OptionalLong;

/**
 * An array that this node is to have in use and has not.
 *
 * @param millis for so long, if it was in use before
 */
public record AbsentArray(String array, String reason, Cause cause, OptionalLong millis) {
  /** What it needs. */
  public enum Cause {
    /** The node to be back in its cluster. */
    HALTED("halted"),
    /** Its disks to answer here. */
    PATH_LOST("path-lost"),
    /** To be assembled: its disks were not there when the node started. */
    NEVER_IN_USE("waiting");

    private final String state;

    Cause(String state) {
      this.state = state;
    }

    /** The state that {@code status} shows. */
    public String state() {
      return state;
    }
  }
}
