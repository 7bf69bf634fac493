package io.mirrorctl.core.readd;

import io.mirrorctl.core.block.ShellQuoter;
import java.util.Optional;

/**
 * What an operator should do about a disk that its array does not use. Every output that gives such
 * advice renders one of these values, so that the outputs cannot contradict each other.
 */
public enum DiskRemedy {
  /** Nothing has to be done, or the error that the remedy accompanies says what to do. */
  NONE("", ""),
  WAIT("if it will not return, add an empty disk", "mirrorctl add %1$s NEW"),
  RE_ADD("to overwrite it with the current data, re-add it", "mirrorctl re-add %1$s %2$s"),
  FIX_CONNECTION("fix its connection, and then re-add it", "mirrorctl re-add %1$s %2$s"),
  REOPEN(
      "reconnect it, and then remove and re-add it",
      "mirrorctl remove %1$s %2$s && mirrorctl re-add %1$s %2$s"),
  ADD_NEW("add an empty disk in its place", "mirrorctl add %1$s NEW"),
  /** The disk may hold the only readable copy of some data, and the array lacks a member. */
  KEEP_AND_ADD_NEW("keep it unchanged, and add an empty disk", "mirrorctl add %1$s NEW"),
  /** The disk may hold the only readable copy of some data, and the array has all its members. */
  KEEP(
      "keep it unchanged until you have copied or restored the unreadable data; to read the disk,"
          + " stop the array and assemble the disk alone with --readonly --run",
      ""),
  REMOVE("remove it from the array", "mirrorctl remove %1$s %2$s");

  private final String advice;
  private final String command;

  DiskRemedy(String advice, String command) {
    this.advice = advice;
    this.command = command;
  }

  /** Returns the advice as a clause that calls the disk "it". It is empty for {@link #NONE}. */
  public String advice() {
    return advice;
  }

  /** Returns the shell command that carries out the advice, if there is one. */
  public Optional<String> command(String array, String disk) {
    return command.isEmpty()
        ? Optional.empty()
        : Optional.of(command.formatted(ShellQuoter.quote(array), ShellQuoter.quote(disk)));
  }
}
