package io.mirrorctl.nbd.failover;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.nbd.failover.FailoverReply.Refusal;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;

/** Executes an operator's request on the first node that can decide it. */
public final class FailoverCommands {
  private FailoverCommands() {}

  /** Signals that the failover rules do not allow a request. */
  public static final class RefusedException extends IOException {
    private static final long serialVersionUID = 1;

    private final Refusal code;

    RefusedException(Refusal code, String message) {
      super(message);
      this.code = code;
    }

    public Refusal code() {
      return code;
    }
  }

  /** Signals that a node responds, but cannot access the record now, as during a reconnection. */
  public static final class UnavailableException extends IOException {
    private static final long serialVersionUID = 1;

    UnavailableException(String message) {
      super(message);
    }
  }

  /**
   * Tries the nodes in turn, and returns the record after the request. This method blocks.
   *
   * @throws RefusedException if the request is not allowed
   * @throws IOException if no node could decide, in which case the request may still take effect
   */
  public static FailoverView run(List<? extends FailoverService> nodes, FailoverRequest request)
      throws IOException, InterruptedException {
    List<String> errors = new ArrayList<>();
    boolean hasReply = false;
    for (FailoverService node : nodes) {
      FailoverReply reply;
      try {
        reply = Await.interruptibly(node.execute(List.of(request)), "a node failed").getFirst();
      } catch (IOException e) {
        errors.add(e.getMessage());
        continue;
      }
      hasReply = true;
      switch (reply) {
        case FailoverReply.Accepted accepted -> {
          return accepted.view();
        }
        case FailoverReply.Refused(Refusal code, String message) when code == Refusal.UNAVAILABLE ->
            errors.add(message);
        case FailoverReply.Refused(Refusal code, String message) ->
            throw new RefusedException(code, message);
      }
    }
    String message =
        "no node can access the failover record (%s); check mirrorctl status, and try again"
            .formatted(String.join("; ", errors.stream().distinct().toList()));
    throw hasReply ? new UnavailableException(message) : new IOException(message);
  }
}
