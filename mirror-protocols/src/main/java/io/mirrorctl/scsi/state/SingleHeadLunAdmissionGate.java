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

  private final LunRecordReplica replica;
  private final LunRecordStore store;

  public SingleHeadLunAdmissionGate(LunRecordReplica replica) {
    this.replica = replica;
    this.store = replica.store();
  }

  @Override
  public void start(Consumer<LongPredicate> onHeadsDeparted) throws IOException {
    loadAndServe(!store.canLoseRecord());
  }

  @Override
  public void replaceLostRecord() throws IOException {
    replica.changeMutex().acquire();
    try {
      if (replica.isLost()) {
        loadAndServe(true); // The record may have been restored in the meantime.
      }
    } finally {
      replica.changeMutex().release();
    }
  }

  /**
   * Starts serving the unit with the stored record, and discards the previous head's non-persistent
   * state.
   */
  private void loadAndServe(boolean mayBeNew) throws IOException {
    Optional<LunRecord> found = store.load();
    if (found.isEmpty()) {
      if (!mayBeNew) {
        replica.markLost();
        return;
      }
      store.save(replica.record());
    }
    replica.drain();
    replica.serve(found.map(LunRecord::afterRestart).orElse(replica.record()));
  }

  @Override
  public boolean isSingleHead() {
    return true;
  }

  @Override
  public boolean hasLease() {
    return true;
  }

  @Override
  public boolean acquireChangeLock(long deadline) {
    return true;
  }

  @Override
  public boolean acquireExclusive(long deadline) {
    return true;
  }

  @Override
  public boolean isTakeoverComplete() {
    return true;
  }

  @Override
  public void releaseExclusive() {}

  @Override
  public void releaseChangeLock(boolean exclusive) {}

  /**
   * Returns the error to report when a change to the LUN record could not be stored. By the time
   * this method is called, the store contains the old record again. The logical unit continues to
   * use the old record.
   */
  @Override
  public ScsiStatusException onChangeFailed(IOException cause) {
    LOG.log(
        Level.ERROR,
        "a change to a LUN was refused because it could not be stored: {0}",
        cause.toString());
    return new CheckCondition(Sense.INTERNAL_FAILURE);
  }

  /**
   * Stops admitting commands. This method does not wait for running commands, because there is no
   * other head that needs them to finish.
   */
  @Override
  public void close() {
    replica.markStopped();
    replica.markPossiblyStale();
  }
}
