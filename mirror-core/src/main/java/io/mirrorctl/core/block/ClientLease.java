package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.function.BooleanSupplier;

/**
 * Shows whether a client still counts on the requests that it has sent through one connection. A
 * request can wait for others in the same place; if the client has given the connection up
 * meanwhile, it may have sent the request again through another, and newer ones after it.
 *
 * <p>An array asks for each change that a thread makes {@linkplain #run for} a client, once the
 * change has its range and waits for nobody any more: from then on newer changes wait for it. A
 * long range of zeroes is changed, and asked for, in pieces. For what is started, {@link
 * Transfer#mayBegin} is the same question.
 */
public final class ClientLease {
  private static final ScopedValue<ClientLease> CURRENT = ScopedValue.newInstance();

  private final BooleanSupplier valid;

  /**
   * @param valid asked with a range held: must neither wait nor throw
   */
  public ClientLease(BooleanSupplier valid) {
    this.valid = valid;
  }

  /** What is done for a client. */
  @FunctionalInterface
  public interface Request<T> {
    T run() throws IOException;
  }

  /** A change came too late, and has no effect. */
  public static final class OverException extends DeviceException {
    private static final long serialVersionUID = 1L;

    private OverException() {
      super(IoFailure.CLOSED, "the client has given up the connection by which this change came");
    }
  }

  /**
   * Runs a request on the calling thread.
   *
   * @throws OverException if it was to change something when the lease was over
   */
  public <T> T run(Request<T> request) throws IOException {
    return ScopedValue.where(CURRENT, this).call(request::run);
  }

  /** Throws if the calling thread changes something for a client that does not count on it. */
  public static void check() throws OverException {
    if (CURRENT.isBound() && !CURRENT.get().valid.getAsBoolean()) {
      throw new OverException();
    }
  }
}
