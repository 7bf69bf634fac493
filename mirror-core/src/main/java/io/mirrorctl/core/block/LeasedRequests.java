package io.mirrorctl.core.block;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import java.util.Optional;

/**
 * The requests of one device that were submitted and have not returned; the lease counts each of
 * them until then, or until it is abandoned. Threading: any thread.
 */
final class LeasedRequests {
  private final IoLease lease;

  @GuardedBy("this")
  private Counted now = new Counted();

  @GuardedBy("this")
  private int underWay;

  /** Those that the lease counts, or does not any more. */
  static final class Counted {
    private int requests;
    private boolean left;
  }

  LeasedRequests(IoLease lease) {
    this.lease = lease;
  }

  /** Returns when one may be submitted; {@link #returned} must follow. */
  Counted submit() throws DeviceException {
    lease.submit();
    return counted();
  }

  /** The same if that need not wait. */
  Optional<Counted> trySubmit() {
    return lease.trySubmit() ? Optional.of(counted()) : Optional.empty();
  }

  private synchronized Counted counted() {
    underWay++;
    now.requests++;
    return now;
  }

  void returned(Counted with) {
    boolean left;
    synchronized (this) {
      underWay--;
      with.requests--;
      left = with.left;
    }
    if (left) {
      lease.leftReturned();
    } else {
      lease.returned();
    }
  }

  synchronized boolean areUnderWay() {
    return underWay > 0;
  }

  /** The lease does not count those any more that are under way. */
  void leaveBehind() {
    int left;
    synchronized (this) {
      left = now.requests;
      lease.leftBehind(left); // before any of them returns
      now.left = true;
      now = new Counted();
    }
    for (int i = 0; i < left; i++) {
      lease.returned();
    }
  }
}
