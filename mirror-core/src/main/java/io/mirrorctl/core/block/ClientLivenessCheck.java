package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.function.BooleanSupplier;

/**
 * A check that determines whether a client is still waiting for the requests that it sent on one
 * connection. A write can be delayed, for example by other requests for the same range. During the
 * delay, the client might abandon the connection, resend the write on another connection, and then
 * write newer data. The delayed write must not overwrite the newer data.
 *
 * <p>When a write is issued inside {@link #run}, the array first locks the write's range. The array
 * then runs this check immediately before starting the write, when nothing else can delay it. Once
 * a write has passed the check, newer writes wait for it to complete. A long range of zeroes is
 * written in several steps, with a check before each step. For asynchronous transfers, {@link
 * Transfer#mayBegin} performs the check.
 */
public final class ClientLivenessCheck {
  private static final ScopedValue<ClientLivenessCheck> CURRENT = ScopedValue.newInstance();

  private final BooleanSupplier valid;

  /**
   * Creates the check for one connection.
   *
   * @param valid returns whether the client is still waiting; it is called with a range locked, and
   *     must neither block nor throw
   */
  public ClientLivenessCheck(BooleanSupplier valid) {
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
   * @throws ExpiredException if the request tried to modify data after the client had abandoned the
   *     connection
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
