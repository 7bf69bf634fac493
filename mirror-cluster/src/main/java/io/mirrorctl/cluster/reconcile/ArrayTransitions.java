package io.mirrorctl.cluster.reconcile;

import io.mirrorctl.cluster.reconcile.ArrayHost.CloseCause;
import io.mirrorctl.cluster.reconcile.DesiredArrayTable.Activity;
import io.mirrorctl.cluster.reconcile.DesiredArrayTable.Row;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;

/**
 * The steps that move an array into and out of the running state. Commands and automatic attempts
 * use the same steps.
 *
 * <p>Threading: the caller must have acquired the row. The methods block.
 */
record ArrayTransitions<A extends StartedArray>(
    DesiredArrayTable<A> table, ArrayHost<A> host, Env env) {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(ArrayReconciler.class);

  /**
   * Assembles an array and offers it to clients. The row must be {@link Activity#ASSEMBLING}.
   *
   * @throws IOException if the array did not start; this method then leaves the state unchanged
   */
  A start(Row<A> row, DesiredArray desired, List<String> disks, StartPermission permission)
      throws IOException {
    if (table.compute(() -> table.closed)) {
      throw ArrayException.failed("the node is stopping");
    }
    long halts = table.compute(() -> table.halts);
    A array = host.assemble(desired, disks, permission);
    Optional<CloseCause> obsolete =
        table.compute(() -> {
          row.activity = Activity.SWITCHING;
          row.shared = array.isShared();
          if (row.cancelled) {
            return Optional.of(CloseCause.OPERATOR);
          }
          return row.shared && table.halts != halts
              ? Optional.of(CloseCause.OFFLINE)
              : Optional.empty();
        });
    if (obsolete.isPresent()) {
      closeQuietly(row, array, obsolete.get());
      throw ArrayException.failed(
              obsolete.get() == CloseCause.OPERATOR
                  ? "an operator stopped the array while it was starting"
                  : "the node lost its cluster membership while the array was starting")
          .about(row.name);
    }
    // The array is offered first, because a client that sees it running connects to it.
    host.offer(array);
    ArrayState<A> before = row.state;
    var running = new ArrayState.Running<>(array);
    table.update(() -> row.enter(running));
    host.onStateChanged(row.name, before, running);
    return array;
  }

  /** Stops a running array. It is stopped even if closing it fails. */
  void stop(Row<A> row, A array, CloseCause cause) throws IOException {
    ArrayState<A> before = row.state;
    var stopped = new ArrayState.Stopped<A>();
    table.update(() -> row.enter(stopped));
    try {
      host.close(array, cause);
    } finally {
      host.onStateChanged(row.name, before, stopped);
    }
  }

  /** Withdraws and closes a running array, and keeps what its restart needs. */
  ArrayState.Offline<A> takeOffline(
      Row<A> row, A array, ArrayState.OfflineCause cause, String reason) {
    ArrayState<A> before = row.state;
    var offline =
        new ArrayState.Offline<>(
            array, array.restartRequest(), cause, reason, env.millis(), Optional.empty());
    try {
      host.withdraw(array);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    closeQuietly(row, array, CloseCause.OFFLINE);
    table.update(() -> row.enter(offline));
    host.onStateChanged(row.name, before, offline);
    return offline;
  }

  private void closeQuietly(Row<A> row, A array, CloseCause cause) {
    try {
      host.close(array, cause);
    } catch (IOException e) {
      LOG.log(Level.INFO, "{0}: {1}", row.name, e.getMessage());
    }
  }
}
