package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.function.BooleanSupplier;

/**
 * A check of whether a client is still waiting for the requests that it sent on one connection.
 * Overlapping requests can delay a request. While a request is delayed, the client may abandon the
 * connection, resend the request through another connection, and then send newer requests.
 *
 * <p>When a thread executes a client's write with {@link #run}, the write first locks its range.
 * The array checks the lease after all other waits, just before the write starts. After the lease
 * check, newer writes wait until the checked write has completed. A long range of zeroes is written
 * in pieces, with a lease check for each piece. For asynchronous transfers, {@link
 * Transfer#mayBegin} checks the lease.
 */
public final class ClientLivenessLease {
  private static final ScopedValue<ClientLivenessLease> CURRENT = ScopedValue.newInstance();

  private final BooleanSupplier valid;

  /**
   * Creates a lease.
   *
   * @param valid returns whether the lease is still valid; it is called with a range locked, and
   *     must neither block nor throw
   */
  public ClientLivenessLease(BooleanSupplier valid) {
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
