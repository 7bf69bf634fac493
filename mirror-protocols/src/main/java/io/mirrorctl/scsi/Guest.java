package io.mirrorctl.scsi;

import java.io.Closeable;
import java.util.UUID;

/**
 * A session of another head, which has this one carry out its commands. The other head notifies the
 * initiator about its units; here the session's commands are judged by the records alone.
 *
 * <p>Threading: safe from any thread.
 */
public final class Guest implements Closeable {
  private final TargetNexus nexus;
  private volatile boolean closed;

  Guest(TargetNexus nexus) {
    this.nexus = nexus;
  }

  /**
   * Takes a command, as by {@link Nexus#take}.
   *
   * @param unit {@link UnitShape#identity} of its unit
   * @param version of the record by which the other head has let it pass; 0 if that head is of an
   *     earlier release. If commands have been aborted since, it changes nothing, and its result is
   *     null: only the other head knows whether it was among them
   */
  public ScsiCommand take(UUID unit, byte[] cdb, long version) {
    ScsiCommand taken = nexus.take(unit, cdb, version);
    if (closed) {
      nexus.close(); // again, as the unit has just got to know it anew
    }
    return taken;
  }

  /** How many blocks a unit has now; 0 if it is not there. */
  public long blocks(UUID unit) {
    return nexus.unit(unit).map(LogicalUnit::blocks).orElse(0L);
  }

  /**
   * It sends no more; what it has sent may still be taken. What the session holds stays, as it goes
   * on at its head.
   */
  @Override
  public void close() {
    closed = true;
    nexus.close();
  }
}
