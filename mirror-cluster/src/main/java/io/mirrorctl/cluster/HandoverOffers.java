package io.mirrorctl.cluster;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.OwnershipClaimArea;
import io.mirrorctl.core.format.OwnershipClaimReadResult;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.dlm.lock.SlotOccupancyReader;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;

/**
 * The stored offers of an array's stranded nodes, and the rule by which a joining node accepts
 * them; see {@link StrandedNodeHandover}. It accepts none if a node that runs the array would stay,
 * because it could not start the array then.
 *
 * <p>Threading: any thread except the event loop.
 */
final class HandoverOffers {
  static final String ACTION = "exchanging offers to hand over the array";

  /** How often a node that waits to join looks for offers. */
  static final Duration ANSWER_INTERVAL = Duration.ofSeconds(10);

  private static final System.Logger LOG = Slf4jLoggerBridge.of(HandoverOffers.class);

  private final ClusterNode node;
  private final UUID array;
  private final ClusterTextRecordStore records;

  HandoverOffers(ClusterNode node, UUID array) {
    this.node = node;
    this.array = array;
    this.records =
        ClusterTextRecordStore.overwritingUnreadable(node.lockspaceContext(), "handover");
  }

  private String key(int slot) {
    return array + "." + slot;
  }

  Optional<HandoverOffer> read(int slot) throws IOException {
    return Await.uninterruptibly(records.read(key(slot)), ACTION)
        .map(ClusterTextRecord::text)
        .flatMap(HandoverOffer::decode);
  }

  void put(int slot, HandoverOffer offer) throws IOException {
    records.update(key(slot), ACTION, _ -> Optional.of(offer.encode()));
  }

  void remove(int slot) throws IOException {
    records.update(key(slot), ACTION, _ -> Optional.empty());
  }

  /** Answers the offers for a joining node that has a slot. */
  void answer(List<? extends BlockDevice> disks, BitmapSlotLocks slots) {
    try {
      Map<Integer, HandoverOffer> offers = provedOffers(disks, slots.peerSlots());
      if (!offers.isEmpty() && offers.keySet().containsAll(slots.peekActiveSlots())) {
        accept(offers);
      }
    } catch (IOException e) {
      onAnswerFailed(e);
    }
  }

  /**
   * Answers the offers for a node that finds no free slot, which stranded nodes cannot free either.
   * Such a node cannot read the locks, so it assumes that every node with a slot runs the array.
   */
  void answerWithoutSlot(List<? extends BlockDevice> disks, String lockspace) {
    if (!node.pathPolicy().picksSide()) {
      return;
    }
    try {
      List<SlotState> slots =
          Await.uninterruptibly(
              SlotOccupancyReader.slots(node.lockspaceContext().store(), lockspace), ACTION);
      var occupied = new TreeSet<Integer>();
      for (int slot = 0; slot < slots.size(); slot++) {
        if (slots.get(slot) instanceof SlotState.Member) {
          occupied.add(slot);
        }
      }
      Map<Integer, HandoverOffer> offers = provedOffers(disks, occupied);
      if (offers.keySet().containsAll(occupied)) {
        accept(offers);
      }
    } catch (IOException e) {
      onAnswerFailed(e);
    }
  }

  private static void onAnswerFailed(IOException e) {
    LOG.log(Level.DEBUG, "cannot answer the offers of stranded nodes: {0}", e.getMessage());
  }

  private void accept(Map<Integer, HandoverOffer> offers) throws IOException {
    for (Map.Entry<Integer, HandoverOffer> one : offers.entrySet()) {
      HandoverOffer offer = one.getValue();
      records.update(
          key(one.getKey()),
          ACTION,
          stored ->
              stored.map(text -> text.equals(offer.encode()) ? offer.accept().encode() : text));
    }
  }

  /** Returns those offers of the given slots for which one of the disks is a current copy. */
  private Map<Integer, HandoverOffer> provedOffers(
      List<? extends BlockDevice> disks, Set<Integer> slots) throws IOException {
    var offers = new TreeMap<Integer, HandoverOffer>();
    for (int slot : slots) {
      Optional<HandoverOffer> offer = read(slot);
      if (offer.isPresent() && hasCurrentCopy(disks, slot, offer.get())) {
        offers.put(slot, offer.get());
      }
    }
    return offers;
  }

  private static boolean hasCurrentCopy(
      List<? extends BlockDevice> disks, int slot, HandoverOffer offer) {
    return disks.stream()
        .flatMap(disk -> readClaim(disk, slot).stream())
        .anyMatch(offer::isProvedBy);
  }

  private static Optional<HandoverOffer.Claim> readClaim(BlockDevice disk, int slot) {
    try {
      MemberMetadata metadata = MemberMetadata.read(disk);
      Optional<Superblock> superblock = metadata.superblock().examinable();
      Optional<OwnershipClaimArea> area = metadata.claimArea().filter(one -> slot < one.slots());
      if (superblock.isPresent()
          && area.isPresent()
          && area.get().read(disk).get(slot) instanceof OwnershipClaimReadResult.Valid(var claim)) {
        return Optional.of(HandoverOffer.Claim.of(superblock.get().deviceUuid(), claim));
      }
    } catch (IOException e) {
      LOG.log(
          Level.DEBUG, "{0}: cannot read the ownership records: {1}", disk.name(), e.getMessage());
    }
    return Optional.empty();
  }
}
