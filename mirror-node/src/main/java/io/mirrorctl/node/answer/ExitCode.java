package io.mirrorctl.node.answer;

import io.mirrorctl.core.env.Api;

/**
 * The exit status of a command, for use by scripts. The numeric values are part of the public
 * interface.
 */
@Api
public enum ExitCode {
  DONE(0, "success; a check or comparison found no differences", ""),
  FAILED(
      1,
      "the command failed, found differences, or was interrupted",
      "Resolve the cause, for example by reconnecting a disk, and try again."),
  USAGE(
      2,
      "the command line, configuration file or request is invalid",
      "Correct the error before you try again."),
  NO_NODE(
      3,
      "no node answers at the control socket",
      "Start a node, or specify its socket with --socket or $MIRRORCTL_SOCKET."),
  PROTECTED(
      4,
      "the operation was refused because data might be lost",
      "Try the safe alternative in the message first. The message also explains what"
          + " --force or --run would put at risk."),
  UNKNOWN(
      5,
      "the state could not be determined (only with --test)",
      "With --test, exit status 1 always means that an array is degraded or worse"
          + " (status), or that the members differ (compare, check)."),
  /**
   * The process ran out of memory. The launcher and {@code OutOfMemoryExitHandler} also use this
   * exit status.
   */
  NO_MEMORY(
      16, "out of memory", "Increase the Java heap, for example with MIRRORCTL_JAVA_OPTS=-Xmx2g.");

  private final int code;
  private final String meaning;
  private final String advice;

  ExitCode(int code, String meaning, String advice) {
    this.code = code;
    this.meaning = meaning;
    this.advice = advice;
  }

  /** Returns the exit status of the process. */
  public int code() {
    return code;
  }

  /** Returns the meaning of the status as a sentence fragment. */
  public String meaning() {
    return meaning;
  }

  /** Returns advice or further information in complete sentences; may be empty. */
  public String advice() {
    return advice;
  }
}
