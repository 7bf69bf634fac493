package io.mirrorctl.scsi;

import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import org.jspecify.annotations.Nullable;

/**
 * The record of a unit, and the gate that each command passes which is judged by it. While a
 * command is inside, the record stays as it is, on all heads.
 *
 * <p>Threading: safe from any thread. A command that is inside neither changes the record nor waits
 * for an initiator.
 */
public interface LunState {
  /** Why a unit is refused for as long as {@link #isLost}. */
  String LOST = "its record is lost, and with it what initiators had reserved";

  /** The record as it was a moment ago: for looks that nothing depends on. */
  LunRecord record();

  /**
   * Whether this head lets commands in, at once or after a change of the record. Others may all the
   * same.
   */
  default boolean isServed() {
    return true;
  }

  /**
   * Whether the record is lost, and with it what initiators had reserved. Nobody reads or writes
   * then.
   */
  default boolean isLost() {
    return false;
  }

  /**
   * Has all heads go on with a new record if the old one is lost, as nothing were reserved.
   *
   * @throws IOException if that cannot be now, and why
   */
  default void renew() throws IOException {}

  /** How long the record may become, in bytes, where it is kept. */
  default int mostBytes() {
    return Integer.MAX_VALUE;
  }

  /**
   * Lets a command in without waiting.
   *
   * @return the record by which it is judged, until {@link #leave}; null if it has to wait, by
   *     {@link #enter}
   */
  @Nullable LunRecord tryEnter();

  /**
   * Lets a command in once the record is not being changed.
   *
   * @throws Refusal BUSY if that takes too long
   */
  LunRecord enter() throws Refusal, InterruptedException;

  /** The end of a command that was let in, by any thread: it does nothing any more. */
  void leave();

  /**
   * Changes the record. When this returns, the new one is durable, and no command judged by an
   * older one is at the device, on any head; what its listeners work out is known to all commands
   * that come in later.
   *
   * @param to judges by the record as it is, as nothing else runs; what it returns becomes the next
   *     version; an equal one changes nothing, except by a reset
   * @return the record as it is now
   * @throws Refusal by the function, or BUSY if commands do not come back from the device; nothing
   *     has changed then
   */
  LunRecord change(LunRecord.Change why, Transition to) throws Refusal, InterruptedException;

  /**
   * A session is over, and its commands have ended: what it held is free as soon as the record can
   * be changed. Does not wait, and cannot fail.
   *
   * @return complete when that is so, or the unit is served no more
   */
  CompletableFuture<Void> ended(NexusSession session);

  /** Calls a listener with each old and new record, before any command is judged by the new one. */
  void listen(BiConsumer<LunRecord, LunRecord> listener);

  /** A pure function of the record. */
  @FunctionalInterface
  interface Transition {
    LunRecord of(LunRecord record) throws Refusal;
  }
}
