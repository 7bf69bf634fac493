package io.mirrorctl.node.daemon.arrays;

import java.util.OptionalLong;

/**
 * An array that should be running on this node but is not.
 *
 * @param millis how long the array has been offline, if it was running before
 */
public record NotRunningArray(String array, String reason, Cause cause, OptionalLong millis) {
  /** The reason why the array is not running. */
  public enum Cause {
    /** The node has halted, and the array is waiting for the node to rejoin the cluster. */
    HALTED("halted"),
    /** This node cannot reach the array's disks. */
    PATH_LOST("path-lost"),
    /**
     * The array has not been assembled yet, because its disks were missing when the node started.
     */
    NEVER_IN_USE("waiting");

    private final String state;

    Cause(String state) {
      this.state = state;
    }

    /** Returns the state that {@code status} shows. */
    public String state() {
      return state;
    }
  }
}
