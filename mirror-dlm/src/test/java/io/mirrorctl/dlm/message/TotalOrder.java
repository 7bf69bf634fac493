package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/**
 * The total order of all messages, reconstructed from the messages that each node has applied
 * (invariant I6).
 */
final class TotalOrder {
  private final Map<Integer, Envelope> order = new TreeMap<>();

  /**
   * Adds the messages that one incarnation of a node has applied, in the order in which it applied
   * them.
   */
  TotalOrder add(String who, List<Envelope> applied, Collection<ClusterMessage> sent) {
    Envelope last = null;
    for (Envelope envelope : applied) {
      assertThat(sent).as("%s receives its own message", who).doesNotContain(envelope.message());
      if (last != null) {
        assertThat(envelope.sequence())
            .as("%s applies each once and in order: %s", who, applied)
            .isGreaterThan(last.sequence());
      }
      Envelope before = order.putIfAbsent(envelope.sequence(), envelope);
      // A node that completes another node's broadcast sends the message unchanged.
      assertThat(before).as("%s, message %d", who, envelope.sequence()).isIn(null, envelope);
      last = envelope;
    }
    return this;
  }

  List<ClusterMessage> messages() {
    return order.values().stream().map(Envelope::message).toList();
  }

  /**
   * Asserts that the node missed no message between its first and its last. Call this method after
   * all nodes have been added.
   */
  void assertNoneMissed(String who, List<Envelope> applied, Collection<ClusterMessage> sent) {
    if (applied.isEmpty()) {
      return;
    }
    for (int number = applied.getFirst().sequence();
        number <= applied.getLast().sequence();
        number++) {
      Envelope envelope = order.get(number);
      assertThat(
              envelope == null || applied.contains(envelope) || sent.contains(envelope.message()))
          .as("%s has missed %s of %s", who, envelope, applied)
          .isTrue();
    }
  }
}
