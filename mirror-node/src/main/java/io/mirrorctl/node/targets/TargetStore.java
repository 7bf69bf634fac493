package io.mirrorctl.node.targets;

import io.mirrorctl.scsi.state.LunRecordStore;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;
import java.util.UUID;

/**
 * Persistent storage for targets and the records of their LUNs. One node has exclusive use of the
 * stored records until that node closes this store or exits.
 *
 * <p>Threading: only one thread at a time may use the store.
 *
 * <p>Failure: the store never treats unreadable data as absent, because LUNs would then disappear.
 */
interface TargetStore extends Closeable {

  /** Returns all stored targets. */
  List<TargetRecord> read() throws IOException;

  /**
   * Stores a target, replacing any target with the same name. The change is durable when this
   * method returns.
   */
  void put(TargetRecord target) throws IOException;

  /** Removes a target, together with its lists of former LUN numbers and of sessions. */
  void remove(String name) throws IOException;

  /** Returns the LUN numbers that the target used earlier for arrays that are now unmapped. */
  ReleasedLunNumbers releasedNumbers(String target) throws IOException;

  /**
   * Stores the target's previously used LUN numbers. The change is durable when this method
   * returns.
   */
  void putReleasedNumbers(String target, ReleasedLunNumbers numbers) throws IOException;

  /**
   * Returns the store for an array's LUN record. The store keeps the record as long as the array is
   * mapped; see docs/reference/formats.md.
   */
  LunRecordStore lunRecordStore(UUID array);

  /**
   * Returns the sequence number of this node's latest LUN label for the array. The node either
   * wrote that label to the disks or adopted it from them. Any label with a lower number is
   * obsolete, even if the array is no longer mapped as a LUN. Returns 0 for a store whose LUN
   * records are never copied to LUN labels.
   */
  default long lastLabelSequence(UUID array) throws IOException {
    return 0;
  }

  /**
   * Stores the sequence number of the last LUN label that this node used for the array; see {@link
   * #lastLabelSequence(UUID)}.
   */
  default void lastLabelSequence(UUID array, long number) throws IOException {}

  /** Returns the storage for the lists of sessions, which any thread may use. */
  SessionJournal.Store sessions();

  /** Removes the array's LUN record, including any reservations. */
  void removeLun(UUID array) throws IOException;
}
