package io.mirrorctl.node.targets;

import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/**
 * Keeps a LUN's on-disk label consistent with its record. It also stops the LUN from using an array whose label names another node as the owner. Using
 * another node's array would be unsafe, because this node does not know the reservations that
 * initiators made there.
 *
 * <p>Threading: safe to call from any thread.
 */
final class LunLabelUpdater {
  private static final System.Logger LOG = System.getLogger(LunLabelUpdater.class.getName());

  private final LunLabelStore cards;
  private final TargetStore store;
  private final String target;
  private final TargetRecord.Lun lun;
  private final UUID array;
  private volatile Optional<LunLabel> foreignLabel = Optional.empty();

  /** The LUN record as it was last stored, or null if the label holds only the WWID. */
  private volatile @Nullable LunRecord kept;

  /** Whether the store had no LUN record, in which case only the label has the WWID. */
  private volatile boolean recordMissing;

  LunLabelUpdater(
      LunLabelStore cards, TargetStore store, TargetRecord target, TargetRecord.Lun lun) {
    this.cards = cards;
    this.store = store;
    this.target = target.name();
    this.lun = lun;
    this.array = lun.arrayUuid();
  }

  /**
   * Returns the label of the array if the array is in use on this node but belongs to another node.
   */
  Optional<LunLabel> foreignLabel() {
    return foreignLabel;
  }

  /** Wraps a store so that each saved LUN record is also written to the label on the disks. */
  LunRecordStore onDisks(LunRecordStore inner) {
    return new LunRecordStore() {
      @Override
      public Optional<LunRecord> load() throws IOException {
        Optional<LunRecord> found = inner.load();
        found.ifPresent(record -> kept = record);
        if (found.isEmpty()) {
          recordMissing = true;
        }
        return found;
      }

      @Override
      public boolean canLose() {
        return inner.canLose();
      }

      @Override
      public int maxBytes() {
        return inner.maxBytes();
      }

      @Override
      public void save(LunRecord record) throws IOException {
        inner.save(record);
        kept = record;
        Optional<LunLabelStore.LabelStorage> place = cards.of(array);
        if (place.isPresent() && foreignLabel.isEmpty()) {
          write(place.get(), record);
        }
      }
    };
  }

  private void write(LunLabelStore.LabelStorage place, LunRecord record) throws IOException {
    recordLabelNumber(place.write(Optional.of(label(record))));
  }

  private LunLabel label(LunRecord record) throws IOException {
    return LunLabel.of(cards.owner(), target, lun, record);
  }

  /**
   * Returns the WWID to use if the LUN's record is lost. The result is the WWID in the label, or
   * the array's default WWID if there is no label.
   */
  long fallbackIdentity() {
    Optional<LunLabelStore.LabelStorage> place = cards.of(array);
    try {
      Optional<LunLabel> card = place.isPresent() ? place.get().read().card() : Optional.empty();
      return card.map(found -> found.record().identity()).orElseGet(() -> NaaIdentifier.of(array));
    } catch (IOException e) {
      return NaaIdentifier.of(array); // The admits method reports the unreadable label.
    }
  }

  private void recordLabelNumber(long number) throws IOException {
    if (number > store.lastCard(array)) {
      store.lastCard(array, number);
    }
  }

  /**
   * A callback that replaces a logical unit's LUN record with a newer one.
   */
  @FunctionalInterface
  interface NewerRecordHandler {
    void take(LunRecord record) throws IOException;
  }

  /**
   * Checks the label of an array that has just come into use, before the LUN uses the array.
   *
   * @param identity the identity of a LUN whose record is not stored on the disks
   * @return false if the array belongs to another node
   */
  boolean admits(LunLabelStore.LabelStorage place, long identity, NewerRecordHandler newer)
      throws IOException {
    LunLabelStore.StoredLabel found;
    try {
      found = place.read();
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "{0}: the LUN label on the disks is unusable, so this node uses its locally"
              + " stored LUN settings: {1}",
          lun.array(),
          e.getMessage());
      return true;
    }
    String us = cards.owner();
    foreignLabel = found.card().filter(card -> !card.isUnmapped() && !card.owner().equals(us));
    if (foreignLabel.isPresent()) {
      LOG.log(
          Level.ERROR,
          "{0} is not served because its label says that it was {1}: {2}",
          lun.array(),
          foreignLabel.get(),
          TargetStatus.foreign(target, lun.number(), lun.array()));
      return false;
    }
    long labelled = found.card().map(card -> card.record().identity()).orElse(identity);
    long last = store.lastCard(array);
    if (recordMissing && labelled != identity && found.number() <= last) {
      newer.take(LunRecord.first(labelled));
    }
    LunRecord own = kept;
    if (own == null) {
      if (found.card().isEmpty() || found.card().get().isUnmapped()) {
        write(place, LunRecord.first(identity));
      } else if (found.card().get().blocks().isEmpty()) {
        write(place, found.card().get().record());
      }
      return true;
    }
    // A release that predates labels stores a LUN record but no label number. That record is newer
    // than a stale label.
    boolean predatesLabels = last == 0 && !recordMissing;
    Optional<LunRecord> onDisks =
        found
            .card()
            .filter(card -> !card.isUnmapped() && !(card.stale() && predatesLabels))
            .map(LunLabel::record);
    if (onDisks.isPresent() && found.number() > last) {
      if (found.card().orElseThrow().stale()
          && !onDisks.get().reservations().equals(own.reservations())) {
        LOG.log(
            Level.ERROR,
            "{0} is not served, because the reservations in its LUN label and those stored on this node may both be outdated; stop the hosts that rely on reservations, and then unmap the LUN and map it again to clear the reservations",
            lun.array());
        return false;
      }
      if (!onDisks.get().equals(own)) {
        LOG.log(
            Level.WARNING,
            "{0}: using the SCSI reservations stored on the disks, which are newer than"
                + " those stored on this node",
            lun.array());
        newer.take(onDisks.get());
      }
      recordLabelNumber(found.number());
      own = onDisks.get();
    }
    if (!found.card().equals(Optional.of(label(own)))) {
      write(place, own);
    }
    return true;
  }

  /**
   * Replaces the label of an array. This node records the new label's sequence number, and treats
   * all earlier labels as obsolete.
   */
  static void replace(
      LunLabelStore.LabelStorage place, TargetStore store, UUID array, Optional<LunLabel> card)
      throws IOException {
    long number = place.write(card);
    if (number > 0) {
      store.lastCard(array, number);
    }
  }

  /**
   * Marks the label as unmapped, unless another node owns the label. The label keeps the WWID, the
   * block sizes and the last owner.
   */
  static void markUnmapped(LunLabelStore cards, TargetStore store, UUID array) throws IOException {
    Optional<LunLabelStore.LabelStorage> place = cards.of(array);
    if (place.isEmpty()) {
      // The label cannot be written now, but its stored sequence number already marks it
      // as obsolete.
      return;
    }
    try {
      Optional<LunLabel> card = place.get().read().card();
      if (card.isPresent() && card.get().owner().equals(cards.owner())) {
        replace(place.get(), store, array, card.map(LunLabel::unmapped));
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "array {0}: its LUN label still marks it as mapped: {1}",
          array,
          e.getMessage());
    }
  }
}
