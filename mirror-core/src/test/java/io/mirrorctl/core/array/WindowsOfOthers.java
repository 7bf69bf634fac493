package io.mirrorctl.core.array;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.internal.io.SuspendList;
import io.mirrorctl.core.block.SectorRange;
import java.util.List;

/** Where other nodes copy, for tests of other packages: a {@link SuspendList}. */
public final class WindowsOfOthers {
  private final SuspendList list = new SuspendList(true, Ticker.systemTicker());

  /** As {@link ArrayControl#suspend}. */
  public void suspend(int slot, List<SectorRange> windows) {
    list.suspend(slot, windows);
  }

  /** Whether a write may begin there now; it is then in flight until {@link #ended}. */
  public boolean begin(SectorRange range) {
    return list.tryEnter(range);
  }

  /** A write is no longer in flight. */
  public void ended(SectorRange range) {
    list.exit(range);
  }
}
