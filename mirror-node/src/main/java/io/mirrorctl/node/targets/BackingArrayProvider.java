package io.mirrorctl.node.targets;

import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The interface through which LUNs access the arrays of a node.
 *
 * <p>Threading: any thread.
 */
public interface BackingArrayProvider {

  /**
   * The properties of a running array.
   *
   * @param blockBytes the smallest unit that can be read or written
   * @param physicalBlockBytes the unit that the disks write in one operation
   * @param discardZeroes whether the disks support discard and read discarded ranges as zeroes
   * @param readOnly whether the array was assembled read-only
   * @param coherent whether the array serializes overlapping requests from different nodes
   * @param disks the names of the members and spares that have not failed
   * @param degraded whether a copy is missing
   * @param volume whether the array runs from files in pools
   */
  record ArrayProperties(
      UUID uuid,
      int blockBytes,
      int physicalBlockBytes,
      boolean discardZeroes,
      boolean readOnly,
      boolean coherent,
      List<String> disks,
      boolean degraded,
      boolean volume) {}

  /**
   * Looks up an array by its name on this node.
   *
   * @throws IOException if the array is not running
   */
  ArrayProperties find(String array) throws IOException;

  /**
   * Returns a device that represents an array for as long as the array is a LUN. The array need not
   * be running yet, and may stop and start again. When the array is unavailable, the size of the
   * device is 0 and requests fail.
   *
   * <p>Closing the device detaches the array from the LUN, but does not otherwise affect the array.
   * Once the device is closed, no initiator request is in flight, and none will start.
   *
   * @param lun the LUN mapping; the array must have been {@linkplain #claim claimed}, unless the
   *     LUN is shared with NBD clients
   * @param requireCoherent whether the array counts as available only if it is coherent (serializes
   *     overlapping requests from different nodes)
   * @param admission called each time the array has started, before the LUN uses it; empty if the
   *     array is only inspected
   */
  BlockDevice openMedium(
      TargetRecord.Lun lun, boolean requireCoherent, Optional<Admission> admission);

  /**
   * A check that reads the LUN label on an array's disks and decides whether a LUN is allowed to
   * use the array. The check may block on disk I/O.
   */
  @FunctionalInterface
  interface Admission {
    boolean admits(LunLabelStore.LabelStorage storage) throws IOException;
  }

  /** Returns the store for the LUN labels of this node's arrays. */
  LunLabelStore labels();

  /**
   * Makes the array read-only for the NBD clients of this node. The restriction persists if the
   * array is reassembled.
   *
   * @throws IOException if a client with write access is connected, in which case nothing changes
   */
  void claim(UUID array) throws IOException;

  /**
   * Makes the array read-only for the NBD clients of all nodes. Call {@link #claim} first.
   *
   * @throws IOException if a client with write access is connected to another node
   */
  void claimEverywhere(UUID array) throws IOException;

  /**
   * Makes an array read-only for new NBD clients of this node, because the array is a LUN on
   * another node. Unlike {@link #claim}, this method succeeds even if clients are connected.
   *
   * @return the NBD clients that were already connected and may continue to write
   */
  List<String> claimForRemoteLun(UUID array);

  /**
   * Reserves or releases the redo area of a running array. The redo area lies at the end of the
   * array and is used for atomic writes. Does nothing if the array is already in the requested
   * state. The redo area is not released while other nodes are using the array.
   *
   * @param force whether to reserve the area even if existing data in it is lost
   * @throws IOException if the area contains data
   */
  void setAtomicWrites(UUID array, boolean enabled, boolean force) throws IOException;

  /** Undoes {@link #claim}, so that NBD clients that connect from now on can write to the array. */
  void release(UUID array);
}
