package io.mirrorctl.scsi;

import java.io.Closeable;
import java.util.UUID;

/**
 * A session of an initiator that is logged in to another head (iSCSI node), which forwards the
 * session's commands to this head for execution. The forwarding head remains responsible for
 * reporting unit attentions to the initiator. This head checks the forwarded commands only against
 * the LUN records.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class ForwardedInitiatorSession implements Closeable {
  private final InitiatorTargetNexus nexus;
  private volatile boolean closed;

  ForwardedInitiatorSession(InitiatorTargetNexus nexus) {
    this.nexus = nexus;
  }

  /**
   * Accepts a command; see {@link Nexus#accept}.
   *
   * @param unit the {@link LogicalUnitProperties#identity} of the command's unit
   * @param version the LUN record's version when the other head admitted the command, or 0 if the
   *     other head runs an earlier release. If any commands have been aborted since the other head
   *     admitted this command, this command changes nothing and its result is null. Only the other
   *     head knows whether this command was among the aborted ones.
   */
  public ScsiCommand accept(UUID unit, byte[] cdb, long version) {
    ScsiCommand command = nexus.take(unit, cdb, version);
    if (closed) {
      // Close the nexus again, because accepting the command has re-registered the nexus with the
      // unit.
      nexus.close();
    }
    return command;
  }

  /** Returns the current number of blocks of a unit, or 0 if the unit is unavailable. */
  public long blocks(UUID unit) {
    return nexus.unit(unit).map(LogicalUnit::blocks).orElse(0L);
  }

  /**
   * Records that the session will send no more commands. This head can still accept commands that
   * the session has already sent. The session's reservations and other state remain, because the
   * session still exists on the head that the initiator is connected to.
   */
  @Override
  public void close() {
    closed = true;
    nexus.close();
  }
}
