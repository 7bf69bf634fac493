package io.mirrorctl.cluster;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.SnapshotHold;
import io.mirrorctl.core.array.SnapshotHold.Obstacle;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.message.Answer;
import io.mirrorctl.dlm.message.ClusterMessage.Application;
import io.mirrorctl.dlm.message.Delivery;
import io.mirrorctl.dlm.store.Bytes;
import java.io.IOException;
import java.util.Optional;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * Makes the other nodes of an array take part in a {@link SnapshotHold}. Both messages are
 * proposals, so that any node can refuse them, and no failure halts a node.
 *
 * <p>Threading: any thread except the event loop.
 */
record SnapshotHoldCoordinator(Lockspace lockspace, ArrayTokenLock token, NodeDeathCounter deaths) {
  private static final Application BEGIN = new Application(Bytes.of(new byte[] {7}));
  private static final Application END = new Application(Bytes.of(new byte[] {8}));

  /** Implements {@link ClusterPort#whilePeersHold}. */
  Optional<Obstacle> whilePeersHold(Supplier<Optional<Obstacle>> task) throws IOException {
    try (ArrayTokenLock.Handle held = token.acquireForMemberChange()) {
      long deathsBefore = deaths.value();
      if (deathsBefore < 0 || held.hasInterruptedChange()) {
        return Optional.of(Obstacle.TAKEOVER);
      }
      Optional<Obstacle> refused = held.propose(BEGIN).map(SnapshotHoldCoordinator::decode);
      if (refused.isPresent()) {
        return refused; // The Abort message has ended the hold on the other nodes.
      }
      Optional<Obstacle> local = deathSince(deathsBefore).or(task);
      Optional<Obstacle> peers = held.propose(END).map(SnapshotHoldCoordinator::decode);
      // A dead node counts as having accepted a message.
      var _ = Await.uninterruptibly(lockspace.catchUp(), "reading the nodes of the array");
      return deathSince(deathsBefore).or(() -> local).or(() -> peers);
    }
  }

  private Optional<Obstacle> deathSince(long before) {
    return deaths.value() == before ? Optional.empty() : Optional.of(Obstacle.TAKEOVER);
  }

  private static Obstacle decode(Delivery.Refused refused) {
    return Stream.of(Obstacle.values())
        .filter(obstacle -> obstacle.name().equals(refused.reason()))
        .findFirst()
        .orElse(
            ChecksumMessages.isUnrecognized(refused.reason())
                ? Obstacle.UNSUPPORTED
                : Obstacle.TIMEOUT);
  }

  static boolean handles(Application proposal) {
    return proposal.equals(BEGIN) || proposal.equals(END);
  }

  /**
   * Returns this node's answer to a message that this class {@linkplain #handles handles}.
   *
   * @param array empty if this node has stopped using the array, and may have writes in flight
   */
  static Answer answer(Application proposal, Optional<ArrayControl> array) {
    return array
        .map(ArrayControl::snapshotHold)
        .map(hold -> proposal.equals(BEGIN) ? hold.begin() : hold.end())
        .orElse(Optional.of(Obstacle.TAKEOVER))
        .<Answer>map(obstacle -> Answer.refused(obstacle.name()))
        .orElseGet(Answer.Accepted::new);
  }
}
