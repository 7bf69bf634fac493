package io.mirrorctl.cli.upgrade;

import com.google.common.collect.HashMultiset;
import com.google.common.collect.Multiset;
import com.google.common.collect.Multisets;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.targets.TargetStatus;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.function.Consumer;

/**
 * The sessions that initiators have with targets that several heads serve concurrently. If the next
 * host restarted its head before they have logged in again, they might have no path left.
 */
record InitiatorPaths(HostProcesses processes, List<NodeClient> nodes, Multiset<String> sessions) {
  /** The wait is limited, because an initiator may have logged out for good. */
  private static final Duration LOGIN_TIMEOUT = Duration.ofSeconds(60);

  /** Records the current sessions. */
  static InitiatorPaths of(HostProcesses processes, List<NodeClient> nodes)
      throws InterruptedException {
    Multiset<String> sessions = HashMultiset.create();
    for (NodeClient node : nodes) {
      try {
        for (TargetStatus target : processes.ask(node, new NodeRequest.Targets())) {
          if (target.head().isEmpty() && target.heads().size() > 1) {
            target.sessions().forEach(one -> sessions.add(one.initiator() + " to " + target.iqn()));
          }
        }
      } catch (IOException _) {
        // A node that is down, or predates iSCSI, has no sessions.
      }
    }
    return new InitiatorPaths(processes, nodes, sessions);
  }

  /** Waits until the recorded sessions exist again, or reports those that do not. */
  void awaitReturn(Consumer<String> notes) throws InterruptedException {
    if (missing().isEmpty()) {
      return;
    }
    notes.accept("waiting until the iSCSI initiators have logged in again");
    long start = processes.millis();
    for (List<String> missing = missing(); !missing.isEmpty(); missing = missing()) {
      if (processes.millis() - start >= LOGIN_TIMEOUT.toMillis()) {
        notes.accept(
            "these iSCSI paths have not returned, so check their initiators: "
                + String.join(", ", missing));
        return;
      }
      processes.pause();
    }
  }

  private List<String> missing() throws InterruptedException {
    return sessions.isEmpty()
        ? List.of()
        : List.copyOf(Multisets.difference(sessions, of(processes, nodes).sessions()).elementSet());
  }
}
