package io.mirrorctl.core.array.internal.atomic;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.ArrayIoPath;
import io.mirrorctl.core.array.internal.io.InterruptedWriteOverlay;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.RedoArea;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * The recovery step that replays interrupted atomic writes after a crash. The replay runs when an
 * array starts and no other node is using the array. Since the crash, the array might have been
 * used by a program that does not support atomic writes. Such a program might have overwritten the
 * interrupted writes with newer data, or stored ordinary data in the redo area. If such a program
 * has used the array, this class does not replay any writes; it only reports those that were partly
 * applied.
 */
public final class AtomicWriteCrashRecovery {
  private final RedoAreaReservation redo;
  private final ArrayIoPath data;
  private final ArrayOptions options;
  private final ClusterPort cluster;
  private final List<String> notices = new ArrayList<>();

  /** The interrupted writes that cannot be completed because the array is read-only. */
  private final List<InterruptedWrite> interruptedWrites = new ArrayList<>();

  public AtomicWriteCrashRecovery(
      RedoAreaReservation redo, ArrayOptions options, ClusterPort cluster, ArrayIoPath data) {
    this.redo = redo;
    this.data = data;
    this.options = options;
    this.cluster = cluster;
  }

  /** Returns notices for the operator. */
  public List<String> notices() {
    return notices;
  }

  /**
   * Returns the interrupted atomic writes that cannot be completed because the array is read-only.
   * Reads must return the data of these writes instead of the data on the members.
   */
  public List<InterruptedWrite> interruptedWrites() {
    return interruptedWrites;
  }

  /**
   * Completes the interrupted writes.
   *
   * @param isAreaValid whether the superblocks record that the redo area is valid
   */
  public void run(boolean isAreaValid) throws IOException {
    if (!cluster.otherSlots().isEmpty()) {
      if (isAreaValid) {
        join();
      }
    } else if (isAreaValid) {
      replay();
    } else {
      reclaimArea();
    }
  }

  /**
   * Starts using the redo area of an array that other nodes are already using. The other nodes
   * complete the interrupted writes of dead nodes; this node does not.
   */
  private void join() throws IOException {
    redo.hide(
        redo.find()
            .orElseThrow(() ->
                ArrayException.failed(
                    "the end of the array is reserved for atomic writes, but the label"
                        + " of that area cannot be found")));
    redo.startUse();
  }

  private void replay() throws IOException {
    cluster.redo(ClusterPort.RedoUse.KEPT);
    Optional<RedoArea> area = find();
    if (area.isPresent()) {
      redo.hide(area.get());
      for (int number = 0; number < area.get().slots(); number++) {
        replaySlot(redo.slot(area.get(), number));
      }
    }
    if (options.readOnly()) {
      return;
    }
    if (area.isPresent() && tryPrepareArea(area.get())) {
      redo.startUse();
    } else {
      redo.setValid(false);
    }
  }

  private Optional<RedoArea> find() throws IOException {
    try {
      return redo.find();
    } catch (DeviceException e) {
      handleUnreadable(e);
      return Optional.empty();
    }
  }

  private void replaySlot(RedoSlot redoSlot) throws IOException {
    try {
      if (options.readOnly()) {
        redoSlot.read(
            (offset, written) -> interruptedWrites.add(InterruptedWrite.of(offset, written)));
      } else {
        redoSlot.readAndReplicate(this::replayWrite);
      }
    } catch (DeviceException e) {
      handleUnreadable(e);
    }
  }

  /**
   * Handles an unreadable redo record, which might belong to a partly applied write. Fails unless
   * the assembly is forced.
   */
  private void handleUnreadable(DeviceException cause) throws IOException {
    if (cause.failure() != IoFailure.MEDIUM) {
      throw cause;
    }
    if (!options.force()) {
      throw ArrayException.failed(
              ("an atomic write may have been interrupted, and its redo record cannot be read:"
                      + " %s; try again with all members connected and readable. Otherwise, --force"
                      + " discards the write, which may leave its blocks partly old and partly new")
                  .formatted(cause.getMessage()),
              cause)
          .withRemedy(ArrayException.Remedy.OPERATOR)
          .offering(ArrayException.Option.FORCE);
    }
    notices.add(
        "an atomic write may have been interrupted, and cannot be read: " + cause.getMessage());
  }

  /**
   * Clears the redo area and returns whether it can be used. If the area cannot be used, this node
   * exposes the area's sectors to clients again. Nodes that join later do not hide an unusable redo
   * area either.
   */
  private boolean tryPrepareArea(RedoArea area) throws IOException {
    boolean ready = tryClearSlots(area) && isLargeEnough(area);
    if (!ready) {
      redo.expose();
    }
    return ready;
  }

  private boolean isLargeEnough(RedoArea area) {
    boolean enough = area.slots() >= redo.slotsNeeded();
    if (!enough) {
      notices.add(
          "atomic writes are off, because their redo area was created for fewer nodes;"
              + " ordinary writes still work. To create a larger area, first move any data away"
              + " from the end of the array, where it would be lost; then run mirrorctl target"
              + " unmap, and target map with --atomic --force");
    }
    return enough;
  }

  /**
   * Clears all redo slots. Even a slot that appeared empty is cleared, because a member that was
   * not read might still hold a record. Returns false if clearing fails, in which case the area
   * must be treated as invalid.
   */
  private boolean tryClearSlots(RedoArea area) throws IOException {
    try {
      for (int number = 0; number < area.slots(); number++) {
        redo.slot(area, number).clear();
      }
      return true;
    } catch (DeviceException e) {
      notices.add("atomic writes are off, because I/O to the redo area failed: " + e.getMessage());
      return false;
    }
  }

  /**
   * Reclaims the redo area after another program has used the array and treated the area as
   * ordinary data. If the redo area is empty, it is reserved again. If the area contains data, it
   * becomes visible to clients as part of the array.
   */
  private void reclaimArea() throws IOException {
    Optional<RedoArea> empty;
    try {
      empty = redo.find();
      if (empty.isPresent() && !redo.isEmpty(empty.get())) {
        notices.add(
            "atomic writes are off, because another program may have data at the end of the"
                + " array; ordinary writes still work. To enable atomic writes, first move that"
                + " data, which would be lost; then run mirrorctl target unmap, and target map"
                + " with --atomic --force");
        for (int number = 0; number < empty.get().slots(); number++) {
          redo.slot(empty.get(), number).read(this::reportIfPartial);
        }
        empty = Optional.empty();
      }
    } catch (DeviceException e) {
      return; // The array can start even if the redo area is unreadable.
    }
    if (empty.isPresent() && cluster.ordersRequests()) {
      redo.hide(empty.get());
      if (!options.readOnly()) {
        redo.setValid(tryPrepareArea(empty.get()));
      }
    }
  }

  private void replayWrite(long offset, ByteBuffer written) throws IOException {
    try {
      data.continueWrite(offset, written);
    } catch (DeviceException e) {
      if (!options.force()) {
        throw ArrayException.failed(
                ("an atomic write of %d bytes at byte %d was interrupted and cannot be finished:"
                        + " %s; fix the disk error and try again. Otherwise, --force discards the write,"
                        + " which may leave its blocks partly old and partly new")
                    .formatted(written.remaining(), offset, e.getMessage()),
                e)
            .withRemedy(ArrayException.Remedy.OPERATOR)
            .offering(ArrayException.Option.FORCE);
      }
      reportInterrupted(offset, written, "could not be finished: " + e.getMessage());
    }
  }

  /**
   * Reports an interrupted write if only part of its data has reached the array. This method does
   * not modify the array's data.
   */
  private void reportIfPartial(long offset, ByteBuffer written) throws IOException {
    ByteBuffer onDisk = data.readLocked(offset, written.remaining());
    int matchingBytes = 0;
    for (int at = 0; at < written.remaining(); at += SectorRange.SECTOR_BYTES) {
      ByteBuffer sector = written.slice(at, SectorRange.SECTOR_BYTES);
      matchingBytes +=
          sector.equals(onDisk.slice(at, SectorRange.SECTOR_BYTES)) ? sector.limit() : 0;
    }
    if (matchingBytes > 0 && matchingBytes < written.remaining()) {
      reportInterrupted(offset, written, "another program has used the array since");
    }
  }

  private void reportInterrupted(long offset, ByteBuffer written, String reason) {
    notices.add(
        "an atomic write was interrupted, and %s; the %d bytes at byte %d may be partly old and partly new"
            .formatted(reason, written.remaining(), offset));
  }

  /**
   * An atomic write that was interrupted by a crash and cannot be completed because the array is
   * read-only.
   *
   * @param data the complete data of the write
   */
  public record InterruptedWrite(long offset, ByteBuffer data) implements InterruptedWriteOverlay {

    static InterruptedWrite of(long offset, ByteBuffer written) {
      ByteBuffer copy = ByteBuffer.allocate(written.remaining());
      return new InterruptedWrite(offset, copy.put(written.duplicate()).flip());
    }

    /**
     * Copies this write's data into a buffer that was read from the members, in the range where the
     * two overlap.
     *
     * @param read the data that was read at this array offset, from the buffer's position to its
     *     limit
     */
    @Override
    public void applyTo(long at, ByteBuffer read) {
      long from = Math.max(at, offset);
      long end = Math.min(at + read.remaining(), offset + data.limit());
      if (from < end) {
        read.put(
            read.position() + (int) (from - at), data, (int) (from - offset), (int) (end - from));
      }
    }
  }
}
