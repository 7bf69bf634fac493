package io.mirrorctl.dlm.member;

import com.google.common.base.Suppliers;
import java.util.function.Supplier;

/**
 * The earlier name of {@link PastIncarnationIoTracker}.
 *
 * @deprecated Use {@link PastIncarnationIoTracker}.
 */
@Deprecated
public sealed class PastLives permits PastIncarnationIoTracker {
  private final Supplier<PastIncarnationIoTracker> delegate =
      Suppliers.memoize(PastIncarnationIoTracker::new);

  /** Creates a tracker that knows no earlier incarnation. */
  public PastLives() {}

  /** Returns the tracker that this object represents, which is the same in every call. */
  final PastIncarnationIoTracker tracker() {
    return this instanceof PastIncarnationIoTracker tracker ? tracker : delegate.get();
  }
}
