package io.mirrorctl.node.targets;

import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/** The arrays of a node, as its LUNs use them. Threading: any thread. */
public interface LunArrays {

  /**
   * An array that is in use.
   *
   * @param blockBytes the least that is read or written
   * @param physicalBlockBytes what its disks write at once
   * @param givesBack whether its disks take space back, and read zeroes there
   * @param readOnly whether it was assembled so
   * @param coherent whether it orders the requests of several nodes
   */
  record Found(
      UUID uuid,
      int blockBytes,
      int physicalBlockBytes,
      boolean givesBack,
      boolean readOnly,
      boolean coherent) {}

  /**
   * Looks an array up by its name on this node.
   *
   * @throws IOException if it is not in use
   */
  Found find(String array) throws IOException;

  /**
   * An array for as long as it is a LUN: it need not be in use yet, and may go and come back. While
   * it is not there its size is 0, and requests fail.
   *
   * <p>Closing it leaves the array as it is, and takes it away from the LUN: when that returns, no
   * request of an initiator is under way, and none will be.
   *
   * @param lun how it is mapped: unless NBD clients may write to it, it has to be claimed
   * @param ordered whether it is there only if it orders the requests of several nodes
   * @param admission asked each time the array has come into use, before the LUN uses it; empty to
   *     only look at it
   */
  BlockDevice medium(TargetRecord.Lun lun, boolean ordered, Optional<Admission> admission);

  /** Whether a LUN may use an array, by the card on its disks. May wait for them. */
  @FunctionalInterface
  interface Admission {
    boolean admits(LunCards.Place place) throws IOException;
  }

  /** What the disks say of their arrays as LUNs. */
  LunCards cards();

  /**
   * Lets NBD clients of this node only read the array from now on, also when it is assembled anew.
   *
   * @throws IOException if one is connected that may write; it stays so then
   */
  void claim(UUID array) throws IOException;

  /**
   * Lets NBD clients of all nodes only read an array that is claimed.
   *
   * @throws IOException if one is connected to another node and may write
   */
  void claimEverywhere(UUID array) throws IOException;

  /**
   * The same for an array that is a LUN on another node, even if clients are connected here.
   *
   * @return the NBD clients that were connected before, and may go on writing
   */
  List<String> claimElsewhere(UUID array);

  /**
   * Takes the end of an array that is in use for atomic writes, or gives it back; nothing happens
   * if it is so already. While other nodes use the array, it stays taken.
   *
   * @param force whether what is there may be lost
   * @throws IOException if something is there
   */
  void keepAtomicWrites(UUID array, boolean keeps, boolean force) throws IOException;

  /** Ends what {@link #claim} began, for clients that connect from now on. */
  void release(UUID array);
}
