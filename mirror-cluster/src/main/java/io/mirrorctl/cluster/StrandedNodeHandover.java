package io.mirrorctl.cluster;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.Sets;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.OwnershipRecord;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * The protocol by which nodes that run an array but reach no copy make way for a node that reaches
 * one (docs/protocols/array.md, A stranded node). That node cannot simply join, because it could
 * not tell its disks from clones. A stranded node stores a {@link HandoverOffer}, and halts if a
 * joining node accepts it. The joining node then starts the array as it would after any death.
 *
 * <p>The protocol needs no token, because the holder of the token may be waiting for a disk. Only
 * nodes whose {@link PathPolicy} picks sides take part.
 *
 * <p>Threading: any thread except the event loop.
 */
final class StrandedNodeHandover {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(StrandedNodeHandover.class);

  private final ClusterNode node;
  private final Lockspace lockspace;
  private final BitmapSlotLocks slots;
  private final ArrayMessageHandler messageHandler;
  private final DiskPathFailureCheck pathCheck;
  private final HandoverOffers offers;
  private final AtomicBoolean busy = new AtomicBoolean();

  /** Whether this node may have stored an offer. */
  private volatile boolean offered;

  StrandedNodeHandover(
      ClusterNode node,
      UUID uuid,
      Lockspace lockspace,
      BitmapSlotLocks slots,
      ArrayMessageHandler messageHandler,
      DiskPathFailureCheck pathCheck) {
    this.node = node;
    this.lockspace = lockspace;
    this.slots = slots;
    this.messageHandler = messageHandler;
    this.pathCheck = pathCheck;
    this.offers = new HandoverOffers(node, uuid);
  }

  // ---- A node that runs the array

  /** Handles {@link io.mirrorctl.core.array.ClusterPort#reportStranded}. Does not block. */
  void onReport(ImmutableMap<UUID, OwnershipRecord> lastClaims) {
    if (node.pathPolicy().picksSide()
        && (offered || !lastClaims.isEmpty())
        && busy.compareAndSet(false, true)) {
      node.env().ioWhenPossible(() -> updateOffer(lastClaims));
    }
  }

  private void updateOffer(ImmutableMap<UUID, OwnershipRecord> lastClaims) {
    try {
      Optional<ArrayControl> array = messageHandler.control();
      if (lastClaims.isEmpty() || array.isEmpty() || hasUnstoppableRequests(array.get())) {
        withdrawOffer();
        return;
      }
      HandoverOffer offer = HandoverOffer.of(lastClaims);
      Optional<HandoverOffer> stored = offers.read(lockspace.slot());
      if (stored.equals(Optional.of(offer.accept()))) {
        haltUnlessRecovered(array.get());
      } else if (!stored.equals(Optional.of(offer))) {
        offered = true;
        offers.put(lockspace.slot(), offer);
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot offer the array to other nodes: {0}", e.getMessage());
    } finally {
      busy.set(false);
    }
  }

  private void withdrawOffer() throws IOException {
    if (offered) {
      offers.remove(lockspace.slot());
      offered = false;
    }
  }

  private void haltUnlessRecovered(ArrayControl array) throws IOException {
    Set<Integer> reached = pathCheck.reachableMembers(array);
    boolean reachesCopy = array.canDoWithout(Sets.difference(array.receiving(), reached));
    withdrawOffer();
    if (!reachesCopy && !hasUnstoppableRequests(array)) {
      // Leaving the array would not be enough: only a fence stops the requests in flight.
      node.halt(
          lockspace.name()
              + ": this node reaches no in-sync disk of the array, and makes way for a node that"
              + " does; check this node's connections to the disks");
    }
  }

  /** Returns whether requests hang on a member at which no disk server can fence this node. */
  private static boolean hasUnstoppableRequests(ArrayControl array) {
    return Sets.union(
            Sets.filter(array.receiving(), array::isUnresponsive), array.withAbandonedWrites())
        .stream()
        .anyMatch(number -> array.sessions(number).isEmpty());
  }

  // ---- A joining node

  /**
   * Waits for the token like {@link ArrayTokenLock#join}, and answers the offers of stranded nodes
   * in the meantime. A join that succeeds promptly at the first attempt looks for no offers.
   *
   * @param disks the disks with which this node is joining
   * @param isRetry whether this node's previous attempt to join the array has failed
   */
  ArrayTokenLock.Handle answerUntilJoined(
      ArrayTokenLock token, List<? extends BlockDevice> disks, boolean isRetry) throws IOException {
    if (!node.pathPolicy().picksSide() || slots.peerSlots().isEmpty()) {
      return token.join();
    }
    Runnable answer = () -> offers.answer(disks, slots);
    if (isRetry) {
      answer.run();
    }
    Future<?> answers =
        node.env().repeat(HandoverOffers.ACTION, HandoverOffers.ANSWER_INTERVAL, answer);
    try {
      return token.join();
    } finally {
      answers.cancel(false);
    }
  }
}
