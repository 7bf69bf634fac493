package io.mirrorctl.core.array;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.internal.io.SuspendedWriteRanges;
import io.mirrorctl.core.block.SectorRange;
import java.util.List;

/**
 * Exposes a {@link SuspendedWriteRanges}, the resync windows of other nodes, to tests in other
 * packages.
 */
public final class PeerResyncWindows {
  private final SuspendedWriteRanges list = new SuspendedWriteRanges(true, Ticker.systemTicker());

  /** Sets the windows of a slot, like {@link ArrayControl#suspend}. */
  public void suspend(int slot, List<SectorRange> windows) {
    list.suspend(slot, windows);
  }

  /**
   * Returns whether a write to the range may start now. If so, the write is in flight until {@link
   * #ended} is called.
   */
  public boolean begin(SectorRange range) {
    return list.tryEnter(range);
  }

  /** Records that a write is no longer in flight. */
  public void ended(SectorRange range) {
    list.exit(range);
  }
}
