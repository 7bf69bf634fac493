package io.mirrorctl.attach;

import io.mirrorctl.attach.worker.SupervisorWorkerChannel;
import io.mirrorctl.nbd.NbdUri;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Consumer;

/**
 * Derives an attachment's state from the reports of its workers, and logs the changes.
 *
 * <p>Threading: any thread.
 */
final class AttachmentStateTracker {
  private static final System.Logger LOG = System.getLogger(AttachmentStateTracker.class.getName());

  /** The maximum number of distinct error messages that are logged during one outage. */
  private static final int MAX_LOGGED = 20;

  /**
   * A snapshot of the attachment's state.
   *
   * @param node the address of the current node, or of the most recently used node
   * @param reason the reason for the state; empty if there is no problem
   */
  record Snapshot(AttachmentStatus.State state, String node, String reason) {}

  private final String array;
  private final List<NbdUri> nodes;
  private final Consumer<Snapshot> listener;
  private final Set<String> loggedReasons = new HashSet<>();
  private AttachmentStatus.State state = AttachmentStatus.State.SERVING;
  private String currentReason = "";
  private String reloadFailure = "";
  private int node;

  AttachmentStateTracker(String array, List<NbdUri> nodes, int node, Consumer<Snapshot> listener) {
    this.array = array;
    this.nodes = nodes;
    this.node = node;
    this.listener = listener;
  }

  synchronized int node() {
    return node;
  }

  synchronized void update(SupervisorWorkerChannel.Message report) {
    switch (report.type()) {
      case CONNECTED -> {
        int previous = node;
        node = Integer.parseInt(report.text());
        if (!loggedReasons.isEmpty() || node != previous) {
          LOG.log(
              loggedReasons.isEmpty() ? System.Logger.Level.INFO : System.Logger.Level.WARNING,
              "{0}: I/O continues through {1}",
              array,
              nodes.get(node).address());
          loggedReasons.clear();
        }
        enter(AttachmentStatus.State.SERVING, "");
      }
      case NO_NODE -> enter(AttachmentStatus.State.WAITING_FOR_NODE, report.text());
      case NO_SPACE ->
          enter(
              AttachmentStatus.State.WAITING_FOR_SPACE,
              "the file systems that hold the members are full; writes continue when you free space there");
      case REVOKED -> enter(AttachmentStatus.State.FAILED, report.text());
      default -> {}
    }
  }

  synchronized void onRestarting(String reason) {
    enter(AttachmentStatus.State.RESTARTING, reason);
  }

  /**
   * Records the result of a reload. The {@code failure} argument is the error message, or an empty
   * string if the reload succeeded.
   */
  synchronized void onReloaded(String failure) {
    reloadFailure = failure;
    if (!failure.isEmpty()) {
      LOG.log(System.Logger.Level.ERROR, "{0}: {1}", array, failure);
    }
    enter(state, currentReason);
  }

  private void enter(AttachmentStatus.State next, String reason) {
    if (!reason.isEmpty()
        && (next != state || loggedReasons.size() < MAX_LOGGED)
        && loggedReasons.add(reason)) {
      LOG.log(
          next == AttachmentStatus.State.FAILED
              ? System.Logger.Level.ERROR
              : System.Logger.Level.WARNING,
          "{0}: {1}",
          array,
          reason);
    }
    state = next;
    currentReason = reason;
    String address = nodes.get(node).address().toString();
    listener.accept(
        currentReason.isEmpty() && !reloadFailure.isEmpty()
            ? new Snapshot(AttachmentStatus.State.RELOAD_FAILED, address, reloadFailure)
            : new Snapshot(state, address, currentReason));
  }
}
