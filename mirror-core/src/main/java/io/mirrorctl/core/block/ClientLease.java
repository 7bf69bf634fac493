package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.function.BooleanSupplier;

/**
 * A check of whether a client still expects the requests that it sent through one connection to be
 * executed. A request can be delayed by overlapping requests. If the client has abandoned the
 * connection in the meantime, it may already have resent the request through another connection,
 * followed by newer requests.
 *
 * <p>An array checks the lease for each write that a thread {@linkplain #run executes} for a
 * client, once the write has locked its range and waits for nothing else. From then on, newer
 * writes wait for that write. A long range of zeroes is written and checked in pieces. For
 * asynchronous transfers, {@link Transfer#mayBegin} performs the same check.
 */
public final class ClientLease {
  private static final ScopedValue<ClientLease> CURRENT = ScopedValue.newInstance();

  private final BooleanSupplier valid;

  /**
   * Creates a lease.
   *
   * @param valid returns whether the lease is still valid; it is called with a range locked, and
   *     must neither block nor throw
   */
  public ClientLease(BooleanSupplier valid) {
    this.valid = valid;
  }

  /** An operation that is executed for a client. */
  @FunctionalInterface
  public interface Request<T> {
    T run() throws IOException;
  }

  /** Signals that a write was not executed because its client had abandoned the connection. */
  public static final class ExpiredException extends DeviceException {
    private static final long serialVersionUID = 1L;

    private ExpiredException() {
      super(
          IoFailure.CLOSED,
          "the client has abandoned the connection over which this write arrived");
    }
  }

  /**
   * Runs a request on the calling thread.
   *
   * @throws ExpiredException if the request tried to modify data after the lease had expired
   */
  public <T> T run(Request<T> request) throws IOException {
    return ScopedValue.where(CURRENT, this).call(request::run);
  }

  /**
   * Throws if the calling thread is executing a request for a client that has abandoned its
   * connection.
   */
  public static void check() throws ExpiredException {
    if (CURRENT.isBound() && !CURRENT.get().valid.getAsBoolean()) {
      throw new ExpiredException();
    }
  }
}
