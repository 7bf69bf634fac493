package io.mirrorctl.node.daemon.arrays;

import com.google.common.base.Strings;
import io.mirrorctl.cluster.reconcile.ArrayReconciler;
import io.mirrorctl.cluster.reconcile.ArrayState;
import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.cluster.reconcile.ReconcilerTiming;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * An array that should be running on this node but is not.
 *
 * @param millis how long the array has been offline, if it was running before
 */
public record NotRunningArray(String array, String reason, Cause cause, OptionalLong millis) {
  /** The reason why the array is not running. */
  public enum Cause {
    /** The node has halted, and the array is waiting for the node to rejoin the cluster. */
    HALTED("halted"),
    /** This node cannot reach the array's disks. */
    PATH_LOST("path-lost"),
    /** The array has not run since it was declared, usually because disks are missing. */
    NEVER_IN_USE("waiting"),
    /** A volume has been created while the node was running, and its first start is in progress. */
    STARTING("waiting"),
    /** A command is restarting the array to change a setting. */
    RESTARTING("waiting");

    private final String state;

    Cause(String state) {
      this.state = state;
    }

    /** Returns the state that {@code status} shows. */
    public String state() {
      return state;
    }

    static Cause of(ArrayState.OfflineCause cause) {
      return switch (cause) {
        case HALTED -> HALTED;
        case PATH_LOST -> PATH_LOST;
        case CHANGING -> RESTARTING;
      };
    }
  }

  /** Describes a waiting or offline array by the result of the latest attempt to start it. */
  static Optional<NotRunningArray> of(
      ArrayReconciler.Entry<RunningArray> entry, boolean isInGracePeriod, long nowMillis) {
    Optional<ArrayState.StartFailure> failure = entry.state().failure();
    return switch (entry.state()) {
      case ArrayState.Waiting<RunningArray> _ -> {
        String reason = failure.map(NotRunningArray::describe).orElse("it is being assembled");
        if (isInGracePeriod
            && entry.declaration().filter(NotRunningArray::startsDegradedLater).isPresent()
            && failure.filter(one -> !needsOperator(one.cause())).isPresent()) {
          reason +=
              "; because run: true is set, the array starts with the available disks %d s after the node starts"
                  .formatted(ReconcilerTiming.DEFAULT.gracePeriod().toSeconds());
        }
        boolean isStarting =
            failure.isEmpty()
                && !isInGracePeriod
                && entry
                    .declaration()
                    .filter(array -> array.source() == DesiredArray.Source.VOLUME)
                    .isPresent();
        Cause cause = isStarting ? Cause.STARTING : Cause.NEVER_IN_USE;
        yield Optional.of(new NotRunningArray(entry.name(), reason, cause, OptionalLong.empty()));
      }
      case ArrayState.Offline<RunningArray> offline ->
          Optional.of(
              new NotRunningArray(
                  entry.name(),
                  offline.reason()
                      + failure
                          .map(one -> ". The latest attempt to restart it failed: " + describe(one))
                          .orElse(""),
                  Cause.of(offline.cause()),
                  OptionalLong.of(nowMillis - offline.sinceMillis())));
      case ArrayState.Running<RunningArray> _, ArrayState.Stopped<RunningArray> _ ->
          Optional.empty();
    };
  }

  private static boolean startsDegradedLater(DesiredArray array) {
    return array.settings().missingDisks() == DesiredArray.MissingDisks.START
        && !array.settings().readOnly();
  }

  /** Returns whether a degraded start would not overcome the failure. */
  private static boolean needsOperator(IOException failure) {
    return ArrayException.remedyOf(failure) == ArrayException.Remedy.OPERATOR
        || (failure instanceof CommandException refusal && refusal.code() == ExitCode.PROTECTED);
  }

  /** Returns the error message for a command that needs the array to be running. */
  String describe() {
    return switch (cause) {
      case HALTED ->
          "%s is offline on this node until the node rejoins its cluster: %s"
              .formatted(array, reason);
      case PATH_LOST ->
          "%s is offline on this node until its disks respond again (run assemble to retry now): %s"
              .formatted(array, reason);
      case NEVER_IN_USE, STARTING ->
          "%s has not been started yet (assembly is retried until you run stop %s): %s"
              .formatted(array, array, reason);
      case RESTARTING ->
          "%s is restarting on this node because %s; try again".formatted(array, reason);
    };
  }

  static String describe(ArrayState.StartFailure failure) {
    return describe(failure.cause())
        + failure
            .degradedRefusal()
            .map(refusal -> ". It does not start degraded automatically: " + refusal.getMessage())
            .orElse("");
  }

  /** Returns the message of a failed start, for a context that already names the array. */
  static String describe(IOException failure) {
    return failure instanceof ArrayException refusal
        ? refusal.withoutArrayName()
        : Strings.nullToEmpty(failure.getMessage());
  }
}
