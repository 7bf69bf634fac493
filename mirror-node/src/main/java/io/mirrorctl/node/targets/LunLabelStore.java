package io.mirrorctl.node.targets;

import java.io.IOException;
import java.util.Optional;
import java.util.UUID;

/**
 * Access to the LUN labels on the disks of this node's arrays.
 *
 * <p>Threading: any thread.
 */
public interface LunLabelStore {

  /** Returns the owner name that this node, or its cluster, writes into labels. */
  String owner() throws IOException;

  /**
   * Returns the object that reads and writes an array's label, or empty if the array is not running
   * on this node.
   */
  Optional<LabelStorage> of(UUID array);

  /** Read and write access to the LUN label on the disks of one array. */
  interface LabelStorage {

    /**
     * Reads the label.
     *
     * @throws IOException if the disks cannot be read or the label is invalid
     */
    StoredLabel read() throws IOException;

    /**
     * Replaces the label durably on all disks, or removes it if the argument is empty.
     *
     * @return the label's sequence number; 0 if the array is read-only or its disks have no room
     *     for a label
     */
    long write(Optional<LunLabel> label) throws IOException;
  }

  /**
   * A label as it is stored.
   *
   * @param number a sequence number that increases with each change by any writer; 0 if there has
   *     never been a label
   */
  record StoredLabel(long number, Optional<LunLabel> label) {}
}
