package io.mirrorctl.node.targets;

import io.mirrorctl.scsi.state.LunRecordStore;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;
import java.util.UUID;

/**
 * Persistent storage for targets and the records of their LUNs. Only one node at a time uses the
 * stored records, until that node closes this store or exits.
 *
 * <p>Threading: one thread at a time.
 *
 * <p>Failure: unreadable data is never treated as absent, because that would make LUNs disappear.
 */
interface TargetStore extends Closeable {

  /** Returns all stored targets. */
  List<TargetRecord> read() throws IOException;

  /**
   * Stores a target, replacing any target with the same name. The change is durable when this
   * method returns.
   */
  void put(TargetRecord target) throws IOException;

  /** Removes a target and the record of its previously used LUN numbers. */
  void remove(String name) throws IOException;

  /** Returns the target's LUN numbers that belonged to arrays that have since been unmapped. */
  ReleasedLunNumbers numbers(String target) throws IOException;

  /**
   * Stores the target's previously used LUN numbers. The change is durable when this method
   * returns.
   */
  void putNumbers(String target, ReleasedLunNumbers numbers) throws IOException;

  /**
   * Returns the store that holds an array's LUN record while the array is mapped; see
   * docs/reference/formats.md.
   */
  LunRecordStore lun(UUID array);

  /**
   * Returns the number of the last LUN label that this node wrote to, or adopted from, the array's
   * disks. Labels with lower numbers are obsolete, even after the array has been unmapped. Returns
   * 0 if LUN records are stored elsewhere.
   */
  default long lastCard(UUID array) throws IOException {
    return 0;
  }

  /** Stores the number that {@link #lastCard(UUID)} returns. */
  default void lastCard(UUID array, long number) throws IOException {}

  /** Removes the array's LUN record, including any reservations. */
  void removeLun(UUID array) throws IOException;
}
