package io.mirrorctl.kubernetes.csi;

import com.google.errorprone.annotations.FormatMethod;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.stub.StreamObserver;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Runs the calls of one service, each on a thread of its own. An operation is never interrupted, so
 * it outlives its call's deadline, and a repeated call finds it either running or finished.
 *
 * <p>Threading: any thread.
 */
public final class CsiCalls {
  private static final System.Logger LOG = System.getLogger(CsiCalls.class.getName());

  /** The work of a call, which may block. */
  public interface Operation<T> {
    T run() throws IOException, InterruptedException;
  }

  private final Set<String> busy = ConcurrentHashMap.newKeySet();
  private final Env env;

  public CsiCalls(Env env) {
    this.env = env;
  }

  /** Answers a call with the result of an operation, or with the status of its exception. */
  public <T> void answer(StreamObserver<T> caller, Operation<T> operation) {
    env.ioWhenPossible(() -> {
      T result;
      try {
        result = operation.run();
      } catch (IOException | InterruptedException | RuntimeException e) {
        caller.onError(statusOf(e).asRuntimeException());
        return;
      }
      caller.onNext(result);
      caller.onCompleted();
    });
  }

  /**
   * Runs an operation on the calling thread.
   *
   * @param subject the name of the volume or snapshot that it changes
   * @throws StatusRuntimeException {@code ABORTED} if another operation has the same subject
   */
  public <T> T exclusively(String subject, Operation<T> operation)
      throws IOException, InterruptedException {
    if (!busy.add(subject)) {
      throw refusal(Status.ABORTED, "an earlier call for %s is still running; try again", subject);
    }
    try {
      return operation.run();
    } finally {
      busy.remove(subject);
    }
  }

  /** Returns the exception for a message in the form {@code WHAT: WHY; what to do}. */
  @FormatMethod
  public static StatusRuntimeException refusal(Status status, String format, Object... arguments) {
    return status.withDescription(format.formatted(arguments)).asRuntimeException();
  }

  /** Returns the value of a required field, or throws {@code INVALID_ARGUMENT} if it is empty. */
  public static String required(String field, String value) {
    if (value.isEmpty()) {
      throw refusal(Status.INVALID_ARGUMENT, "the request has no %s; specify one", field);
    }
    return value;
  }

  private static Status statusOf(Exception failure) {
    if (failure instanceof StatusRuntimeException refusal) {
      return refusal.getStatus();
    }
    if (!(failure instanceof IOException)) {
      LOG.log(Level.ERROR, "a call has failed", failure);
    }
    CommandFailure described = CommandFailure.of(failure);
    Status status =
        switch (described.code()) {
          case USAGE -> Status.INVALID_ARGUMENT;
          case PROTECTED -> Status.FAILED_PRECONDITION;
          case NO_NODE -> Status.UNAVAILABLE;
          default ->
              failure instanceof NodeClient.NodeDisconnectedException
                  ? Status.UNAVAILABLE
                  : Status.INTERNAL;
        };
    return status.withDescription(described.text());
  }
}
