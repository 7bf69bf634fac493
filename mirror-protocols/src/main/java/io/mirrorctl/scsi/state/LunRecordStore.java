package io.mirrorctl.scsi.state;

import java.io.IOException;
import java.util.Optional;

/**
 * The persistent store for the record of one unit. Threading: may be used by one thread at a time.
 */
public interface LunRecordStore {

  /**
   * Returns the record that was saved last, or an empty result if no record was saved or the saved
   * record no longer exists.
   *
   * @throws IOException if there is a record that cannot be read or parsed
   */
  Optional<LunRecord> load() throws IOException;

  /**
   * Returns whether a LUN record can disappear from this store by accident. If the result is true,
   * the caller must assume that an absent record existed and was lost. If the result is false, an
   * absent record means that the unit is new or that an operator has removed the record. An
   * operator who removes the record accepts the loss of all reservations.
   */
  default boolean canLoseRecord() {
    return false;
  }

  /** Returns the maximum size of a record, in bytes. */
  default int maxBytes() {
    return Integer.MAX_VALUE;
  }

  /**
   * Saves a record in place of the previous one. The record is durable when this method returns.
   */
  void save(LunRecord record) throws IOException;

  /**
   * Saves the next version of the record, unless its persistent state is unchanged. If saving
   * fails, the old version is kept. A store that several heads share overrides this method to save
   * every version.
   */
  default void replace(LunRecord old, LunRecord next) throws IOException {
    if (next.persistentState().equals(old.persistentState())) {
      return;
    }
    try {
      save(next);
    } catch (IOException e) { // The new version may have been saved despite the failure.
      // Nothing can be saved while the interrupt flag is set.
      boolean interrupted = Thread.interrupted();
      try {
        save(old);
      } catch (IOException rollbackFailure) {
        e.addSuppressed(rollbackFailure);
      } finally {
        if (interrupted) {
          Thread.currentThread().interrupt();
        }
      }
      throw e;
    }
  }

  /** Saves the record if none is stored yet, and returns whether it was saved. */
  default boolean restore(LunRecord record) throws IOException {
    if (load().isPresent()) {
      return false;
    }
    save(record);
    return true;
  }
}
