package io.mirrorctl.core.array;

import io.mirrorctl.core.array.internal.io.ArrayIoPath;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.DataFlags;
import java.io.IOException;
import java.util.Optional;

/**
 * The flag in the superblocks that marks an array's data as a possible mixture of two states, from
 * before the first write of a rollback until after its last. A flagged array runs and heals, but
 * serves no client; see "The incomplete flag" in docs/protocols/array.md. The same applies to the
 * flag of a volume that has been demoted in favour of its replica.
 *
 * <p>Threading: any thread. Failure: after an exception from {@link #set} or {@link #clear}, the
 * disks may have either state.
 */
public final class IncompleteFlag {
  private final ArrayAccessMode access;
  private final MemberSetManager members;
  private final ArrayIoPath ioPath;

  IncompleteFlag(ArrayAccessMode access, MemberSetManager members, ArrayIoPath ioPath) {
    this.access = access;
    this.members = members;
    this.ioPath = ioPath;
  }

  /** Returns whether the flag is set, without any I/O. */
  public boolean isSet() {
    return members.current().isDataIncomplete();
  }

  /**
   * Sets the flag durably on all in-sync members, and puts it into effect on all nodes. It does not
   * stop requests that have already begun, so the caller must have excluded all clients.
   *
   * <p>Call this method before writing even if the flag is set, because a failed attempt to clear
   * it may have reached some members.
   */
  public void set() throws IOException {
    access.checkWritable();
    if (!isSet()) {
      // A rollback skips the blocks that already have the right data, so they must be durable.
      ioPath.flush();
    }
    members.change(set -> set.withDataIncomplete(true));
  }

  /**
   * Flushes the array, and then clears the flag on all in-sync members and all nodes. If the flush
   * reports lost writes, the flag remains set.
   */
  public void clear() throws IOException {
    access.checkWritable();
    ioPath.flush();
    members.change(set -> set.withDataIncomplete(false));
  }

  /** Returns whether the array is demoted, without any I/O. */
  public boolean isDemoted() {
    return members.current().flags().demoted();
  }

  /** Sets or clears the demoted flag, under the rules of {@link #set}. */
  public void setDemoted(boolean demoted) throws IOException {
    access.checkWritable();
    if (demoted) {
      ioPath.flush();
    }
    members.change(current -> current.withDemoted(demoted));
  }

  /** Returns whether either flag is set, without any I/O. */
  public boolean refusesClients() {
    return !members.current().flags().equals(DataFlags.NONE);
  }

  /**
   * Refuses an action while the flag is set.
   *
   * @param action the words that follow "cannot", such as "be resized"
   */
  public void checkClear(String action) throws ArrayException {
    members.current().checkDataComplete(action);
  }

  /** Returns the reason for refusing clients, if either flag is set. */
  public Optional<String> clientRefusal() {
    if (isDemoted()) {
      return Optional.of(
          "%1$s cannot be used, because it is demoted; use it at the other site, or run mirrorctl promote %1$s"
              .formatted(access.name()));
    }
    return isSet()
        ? Optional.of(IncompleteArrayException.describe(access.name(), "be used"))
        : Optional.empty();
  }

  /** Refuses a client while either flag is set. */
  public void admitClient() throws IncompleteArrayException {
    Optional<String> refusal = clientRefusal();
    if (refusal.isPresent()) {
      throw new IncompleteArrayException(refusal.get());
    }
  }

  /**
   * Returns a view of one of the array's devices that refuses requests while either flag is set.
   */
  public BlockDevice guard(BlockDevice device) {
    return new GuardedClientDevice(device, this);
  }
}
