package io.mirrorctl.scsi.state;

import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.LongPredicate;

/**
 * The {@link LunAdmissionGate} of a unit that only one head serves at a time. This implementation
 * grants every request immediately.
 */
public final class SingleHeadLunAdmissionGate implements LunAdmissionGate {
  private static final System.Logger LOG =
      System.getLogger(SingleHeadLunAdmissionGate.class.getName());

  private final LunRecordReplica copy;
  private final LunRecordStore store;

  public SingleHeadLunAdmissionGate(LunRecordReplica copy) {
    this.copy = copy;
    this.store = copy.store();
  }

  @Override
  public void begin(Consumer<LongPredicate> onDeaths) throws IOException {
    start(!store.canLose());
  }

  @Override
  public void renew() throws IOException {
    copy.changes().take();
    try {
      if (copy.isLost()) {
        start(true); // The record may have been restored in the meantime.
      }
    } finally {
      copy.changes().end();
    }
  }

  /**
   * Starts serving the unit with the stored record, and discards the previous head's non-persistent
   * state.
   */
  private void start(boolean mayBeNew) throws IOException {
    Optional<LunRecord> found = store.load();
    if (found.isEmpty()) {
      if (!mayBeNew) {
        copy.markLost();
        return;
      }
      store.save(copy.record());
    }
    copy.drain();
    copy.serve(found.map(LunRecord::started).orElse(copy.record()));
  }

  @Override
  public boolean isAlone() {
    return true;
  }

  @Override
  public boolean hasLease() {
    return true;
  }

  @Override
  public boolean takeTurn(long deadline) {
    return true;
  }

  @Override
  public boolean takeExclusive(long deadline) {
    return true;
  }

  @Override
  public boolean isSettled() {
    return true;
  }

  @Override
  public void releaseExclusive() {}

  @Override
  public void endTurn(boolean exclusive) {}

  /**
   * Returns the error to report when a change to the LUN record could not be stored. By then, the
   * old record is back in the store, and the logical unit continues to use it.
   */
  @Override
  public ScsiStatusException failed(IOException why) {
    LOG.log(
        Level.ERROR,
        "a change to a LUN was refused because it could not be stored: {0}",
        why.toString());
    return new CheckCondition(Sense.INTERNAL_FAILURE);
  }

  /**
   * Stops admitting commands. This method does not wait for running commands, because there is no
   * other head that needs them to finish.
   */
  @Override
  public void close() {
    copy.end();
    copy.markPossiblyStale();
  }
}
