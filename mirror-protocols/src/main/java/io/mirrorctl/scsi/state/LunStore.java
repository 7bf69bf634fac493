package io.mirrorctl.scsi.state;

import java.io.IOException;
import java.util.Optional;

/** Keeps the record of one unit. Threading: one thread at a time. */
public interface LunStore {

  /**
   * What was saved last; empty if nothing was, or it is gone.
   *
   * @throws IOException if there is a record that cannot be read or understood
   */
  Optional<LunRecord> load() throws IOException;

  /**
   * Whether a record that is gone is lost. Else the unit is new, or an operator has removed the
   * record and so accepts that nothing is reserved any more.
   */
  default boolean canLose() {
    return false;
  }

  /** How long a record may be, in bytes. */
  default int mostBytes() {
    return Integer.MAX_VALUE;
  }

  /** Keeps a record instead of the one before; durable when it returns. */
  void save(LunRecord record) throws IOException;

  /**
   * Keeps the next version, if a restart would lose something without it. If that fails, the old
   * one is kept. A store that other heads read keeps each version instead.
   */
  default void replace(LunRecord old, LunRecord next) throws IOException {
    if (next.lasting().equals(old.lasting())) {
      return;
    }
    try {
      save(next);
    } catch (IOException e) { // the new one may be kept all the same
      boolean interrupted = Thread.interrupted(); // else nothing can be saved
      try {
        save(old);
      } catch (IOException again) {
        e.addSuppressed(again);
      } finally {
        if (interrupted) {
          Thread.currentThread().interrupt();
        }
      }
      throw e;
    }
  }

  /** Keeps a record unless there is one; returns whether it did. */
  default boolean restore(LunRecord record) throws IOException {
    if (load().isPresent()) {
      return false;
    }
    save(record);
    return true;
  }
}
