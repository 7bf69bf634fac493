package io.mirrorctl.core.array;

import io.mirrorctl.core.array.internal.management.AddedSpaceZeroing;
import io.mirrorctl.core.array.internal.management.ArrayResizer;
import io.mirrorctl.core.array.internal.membership.AdminCommandLock;
import java.io.IOException;

/**
 * An enlargement of an array that zeroes the added space in short steps. The last step changes the
 * size. Until then the array is unchanged, so the caller can abandon the enlargement at any time.
 *
 * <p>Threading: one thread at a time.
 */
public final class Growth {
  private final AdminCommandLock commandLock;
  private final ArrayResizer resizer;
  private final AddedSpaceZeroing zeroing;
  private long remainingBytes;
  private boolean done;

  Growth(AdminCommandLock commandLock, ArrayResizer resizer, AddedSpaceZeroing zeroing) {
    this.commandLock = commandLock;
    this.resizer = resizer;
    this.zeroing = zeroing;
    this.remainingBytes = zeroing.totalBytes();
  }

  /** Performs the next step. Must not be called once the enlargement {@link #isDone}. */
  public void step() throws IOException {
    commandLock.run(() -> remainingBytes = resizer.continueGrowth(zeroing));
    done = remainingBytes == 0;
  }

  /** Returns whether the array has its new size. */
  public boolean isDone() {
    return done;
  }

  /** Returns the number of bytes to zero on each member. */
  public long totalBytes() {
    return zeroing.totalBytes();
  }

  /** Returns the number of bytes that remain to be zeroed, which rises if a member is added. */
  public long remainingBytes() {
    return remainingBytes;
  }
}
