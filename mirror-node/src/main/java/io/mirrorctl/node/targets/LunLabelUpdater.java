package io.mirrorctl.node.targets;

import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/**
 * Keeps the label on a LUN's disks consistent with the LUN state that the node has stored. This
 * class also prevents the LUN from using an array whose label names another node as the owner.
 * Using another node's array would be unsafe, because this node does not know the reservations that
 * initiators made on the other node.
 *
 * <p>Threading: safe to call from any thread.
 */
final class LunLabelUpdater {
  private static final System.Logger LOG = System.getLogger(LunLabelUpdater.class.getName());

  private final LunLabelStore labels;
  private final TargetStore store;
  private final String target;
  private final TargetRecord.Lun lun;
  private final UUID array;
  private volatile Optional<LunLabel> foreignLabel = Optional.empty();

  /**
   * The LUN record that was last loaded or saved, or null if there is none. Without a record, the
   * label holds only the WWID.
   */
  private volatile @Nullable LunRecord storedRecord;

  /**
   * Whether the LUN's record was missing from the store. In that case, only the label contains the
   * WWID.
   */
  private volatile boolean recordMissing;

  LunLabelUpdater(
      LunLabelStore labels, TargetStore store, TargetRecord target, TargetRecord.Lun lun) {
    this.labels = labels;
    this.store = store;
    this.target = target.name();
    this.lun = lun;
    this.array = lun.arrayUuid();
  }

  /** Returns the running array's label if that label names another node as the owner. */
  Optional<LunLabel> foreignLabel() {
    return foreignLabel;
  }

  /** Wraps a store so that each saved LUN record is also written to the label on the disks. */
  LunRecordStore mirroredToLabel(LunRecordStore inner) {
    return new LunRecordStore() {
      @Override
      public Optional<LunRecord> load() throws IOException {
        Optional<LunRecord> found = inner.load();
        found.ifPresent(record -> storedRecord = record);
        if (found.isEmpty()) {
          recordMissing = true;
        }
        return found;
      }

      @Override
      public boolean canLoseRecord() {
        return inner.canLoseRecord();
      }

      @Override
      public int maxBytes() {
        return inner.maxBytes();
      }

      @Override
      public void save(LunRecord record) throws IOException {
        inner.save(record);
        storedRecord = record;
        Optional<LunLabelStore.LabelStorage> storage = labels.of(array);
        if (storage.isPresent() && foreignLabel.isEmpty()) {
          write(storage.get(), record);
        }
      }
    };
  }

  private void write(LunLabelStore.LabelStorage storage, LunRecord record) throws IOException {
    recordLabelNumber(storage.write(Optional.of(label(record))));
  }

  private LunLabel label(LunRecord record) throws IOException {
    return LunLabel.of(labels.owner(), target, lun, record);
  }

  /**
   * Returns the WWID to use if the LUN's record is lost. The result is the WWID in the label, or
   * the array's default WWID if there is no label.
   */
  long fallbackIdentity() {
    Optional<LunLabelStore.LabelStorage> storage = labels.of(array);
    try {
      Optional<LunLabel> label =
          storage.isPresent() ? storage.get().read().label() : Optional.empty();
      return label.map(found -> found.record().identity()).orElseGet(() -> NaaIdentifier.of(array));
    } catch (IOException e) {
      return NaaIdentifier.of(array); // The admits method reports the unreadable label.
    }
  }

  private void recordLabelNumber(long number) throws IOException {
    if (number > store.lastLabelSequence(array)) {
      store.lastLabelSequence(array, number);
    }
  }

  /** A callback that replaces a logical unit's LUN record with a newer one. */
  @FunctionalInterface
  interface NewerRecordHandler {
    void adopt(LunRecord record) throws IOException;
  }

  /**
   * Checks the label of a newly available array before the LUN starts to use it.
   *
   * @param identity the identity of a LUN whose record is not stored on the disks
   * @return false if the array belongs to another node
   */
  boolean admits(
      LunLabelStore.LabelStorage storage, long identity, NewerRecordHandler onNewerRecord)
      throws IOException {
    LunLabelStore.StoredLabel found;
    try {
      found = storage.read();
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "{0}: the LUN label on the disks is unusable, so this node uses its locally"
              + " stored LUN settings: {1}",
          lun.array(),
          e.getMessage());
      return true;
    }
    String localOwner = labels.owner();
    foreignLabel =
        found.label().filter(label -> !label.isUnmapped() && !label.owner().equals(localOwner));
    if (foreignLabel.isPresent()) {
      LOG.log(
          Level.ERROR,
          "{0} was last mapped as {1} and is not served: {2}",
          lun.array(),
          foreignLabel.get(),
          TargetStatus.foreign(target, lun.number(), lun.array()));
      return false;
    }
    long labelIdentity = found.label().map(label -> label.record().identity()).orElse(identity);
    long lastLabelNumber = store.lastLabelSequence(array);
    if (recordMissing && labelIdentity != identity && found.number() <= lastLabelNumber) {
      onNewerRecord.adopt(LunRecord.initial(labelIdentity));
    }
    LunRecord localRecord = storedRecord;
    if (localRecord == null) {
      if (found.label().isEmpty() || found.label().get().isUnmapped()) {
        write(storage, LunRecord.initial(identity));
      } else if (found.label().get().blocks().isEmpty()) {
        write(storage, found.label().get().record());
      }
      return true;
    }
    // A release that predates labels stores a LUN record but no label number. That record is newer
    // than a stale label.
    boolean predatesLabels = lastLabelNumber == 0 && !recordMissing;
    Optional<LunRecord> labelRecord =
        found
            .label()
            .filter(label -> !label.isUnmapped() && !(label.stale() && predatesLabels))
            .map(LunLabel::record);
    if (labelRecord.isPresent() && found.number() > lastLabelNumber) {
      if (found.label().orElseThrow().stale()
          && !labelRecord.get().reservations().equals(localRecord.reservations())) {
        LOG.log(
            Level.ERROR,
            "{0} is not served, because its current reservations are unknown: the reservations on the disks differ from those stored on this node, and both sets may be outdated. Stop the hosts that rely on reservations. Then unmap the LUN and map it again, which clears the reservations",
            lun.array());
        return false;
      }
      if (!labelRecord.get().equals(localRecord)) {
        LOG.log(
            Level.WARNING,
            "{0}: using the SCSI reservations stored on the disks, which are newer than"
                + " those stored on this node",
            lun.array());
        onNewerRecord.adopt(labelRecord.get());
      }
      recordLabelNumber(found.number());
      localRecord = labelRecord.get();
    }
    if (!found.label().equals(Optional.of(label(localRecord)))) {
      write(storage, localRecord);
    }
    return true;
  }

  /**
   * Replaces the label of an array. This node records the new label's sequence number, and treats
   * all earlier labels as obsolete.
   */
  static void replace(
      LunLabelStore.LabelStorage storage, TargetStore store, UUID array, Optional<LunLabel> label)
      throws IOException {
    long number = storage.write(label);
    if (number > 0) {
      store.lastLabelSequence(array, number);
    }
  }

  /**
   * Marks the label as unmapped, unless another node owns the label. The label keeps the WWID, the
   * block sizes and the last owner.
   */
  static void markUnmapped(LunLabelStore labels, TargetStore store, UUID array) throws IOException {
    Optional<LunLabelStore.LabelStorage> storage = labels.of(array);
    if (storage.isEmpty()) {
      // The label cannot be written now, but its stored sequence number already marks it
      // as obsolete.
      return;
    }
    try {
      Optional<LunLabel> label = storage.get().read().label();
      if (label.isPresent() && label.get().owner().equals(labels.owner())) {
        replace(storage.get(), store, array, label.map(LunLabel::unmapped));
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "array {0}: cannot record in the LUN label that the array was unmapped: {1}",
          array,
          e.getMessage());
    }
  }
}
