package io.mirrorctl.core.array.internal.atomic;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.io.ArrayIoPath;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.io.SuspendedWriteRanges;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.RedoArea;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * The takeover step that completes the atomic writes of dead nodes while other nodes keep using the
 * array. All I/O to the range of an interrupted write is blocked until the write has been replayed.
 * This class must therefore never wait for another node. An operation that would have to wait fails
 * instead, and the caller retries it.
 */
public final class DeadNodeAtomicWriteReplayer {
  private final RangeLock rangeLock;
  private final SuspendedWriteRanges suspended;
  private final RedoAreaReservation redo;
  private final ArrayIoPath ioPath;

  public DeadNodeAtomicWriteReplayer(
      RedoAreaReservation redo,
      RangeLock rangeLock,
      SuspendedWriteRanges suspended,
      ArrayIoPath ioPath) {
    this.rangeLock = rangeLock;
    this.suspended = suspended;
    this.redo = redo;
    this.ioPath = ioPath;
  }

  /** Completes the interrupted atomic write of a slot; see {@link ArrayControl#finishWrite}. */
  public void replay(int slot, Set<Integer> deadSlots) throws IOException {
    Optional<RedoArea> area = redo.reservedArea();
    if (area.isEmpty()) {
      return;
    }
    deadSlots.forEach(one -> suspended.suspend(one, List.of()));
    try {
      replay(redo.slot(area.get(), slot));
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      throw ArrayException.failed(
              ("an atomic write of a dead node cannot be finished: %s; fix the disk error if"
                      + " possible. Otherwise, stop the array on all nodes and assemble it on one with"
                      + " --force, which discards the write and may leave its blocks partly old and"
                      + " partly new")
                  .formatted(e.getMessage()),
              e)
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
  }

  private void replay(RedoSlot redoSlot) throws IOException {
    SectorRange target = redoSlot.target();
    checkNotBeingCopied(redoSlot.range());
    checkNotBeingCopied(target);
    try (var _ = rangeLock.acquire(redoSlot.range(), target)) {
      redoSlot.readAndReplicate(ioPath::continueWrite);
      redoSlot.clear();
    }
  }

  /**
   * Fails if another node is copying the range. Waiting for the copy could deadlock: the caller
   * holds the array's cluster-wide lock, which the copying node might need.
   */
  private void checkNotBeingCopied(SectorRange range) throws DeviceException {
    for (List<SectorRange> windows : suspended.windows().values()) {
      if (windows.stream().anyMatch(range::overlaps)) {
        throw new DeviceException(
            IoFailure.BUSY,
            "an atomic write cannot be completed while another node is copying that range");
      }
    }
  }
}
