package io.mirrorctl.scsi;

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
}
