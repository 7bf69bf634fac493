package io.mirrorctl.node.targets;

import static io.mirrorctl.node.targets.TargetOperations.refused;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.scsi.state.LunMasterAssignment;
import io.mirrorctl.scsi.state.LunRecord;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;

/**
 * Decides whether a new LUN inherits the WWID, block sizes, LUN number and reservations from the
 * label on its disks. The label does not reveal whether the disks are the originals, moved from
 * another node, or copies of them. If the label was written on another node, the operator must
 * therefore give {@code --moved} or {@code --copy}.
 */
final class LunLabelImporter {
  private static final LunLabelStore.StoredLabel NO_LABEL =
      new LunLabelStore.StoredLabel(0, Optional.empty());

  private final LogicalUnitFactory unitFactory;
  private final TargetChangeRequest.Map request;
  private final UUID array;
  private final String owner;
  private final Optional<LunLabel> label;

  /**
   * Whether the label is left over from an earlier mapping that this node created and then removed.
   */
  private final boolean labelKnown;

  LunLabelImporter(LogicalUnitFactory unitFactory, TargetChangeRequest.Map request, UUID array)
      throws IOException {
    this.unitFactory = unitFactory;
    this.request = request;
    this.array = array;
    this.owner = unitFactory.arrays().labels().owner();
    LunLabelStore.StoredLabel found = read();
    this.label = found.label();
    this.labelKnown =
        found.number() <= lastLabelNumber()
            && lastMapping().filter(last -> last.owner().equals(owner)).isPresent()
            && !isInterruptedMap();
  }

  /**
   * Returns whether a crash interrupted an earlier {@code target map} command. A leftover LUN
   * record is evidence of such a crash, because unmapping the LUN would have removed the record.
   */
  private boolean isInterruptedMap() throws IOException {
    return label.filter(stored -> !stored.isUnmapped()).isPresent()
        && unitFactory.store().lunRecordStore(array).load().isPresent();
  }

  /**
   * Returns the initial record of the new LUN.
   *
   * @throws CommandException if the operator has to make a decision first
   */
  LunRecord initialRecord() throws CommandException {
    if (request.copy()) {
      return LunRecord.initial(NaaIdentifier.of(unitFactory.env().randomUuid()));
    }
    boolean mapped = label.filter(stored -> !stored.isUnmapped()).isPresent();
    if (request.moved() && (lastMapping().isEmpty() || (labelKnown && !mapped))) {
      throw refused(
          "the disks of %s have no LUN label from another node; omit --moved"
              .formatted(request.array()));
    }
    LunRecord fresh =
        LunRecord.initial(
            label
                .map(stored -> stored.record().identity())
                .orElseGet(() -> NaaIdentifier.of(array)));
    if (lastMapping().isEmpty() || (labelKnown && !request.moved())) {
      return fresh;
    }
    LunLabel last = lastMapping().get();
    boolean recordsReservations = mapped && !last.isClusterOwned();
    if (!request.moved() && !isOwnLabel(last)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "the LUN label of %s says that the array %s %s; if the disks have moved here, add --moved: the LUN keeps its number and WWID%s. If they are a copy, add --copy: the LUN gets a new WWID, because hosts treat two LUNs with the same WWID as one disk"
              .formatted(
                  request.array(),
                  mapped ? "is" : "was",
                  last,
                  recordsReservations ? " and its reservations" : ", with nothing reserved"));
    }
    if (!recordsReservations) {
      return fresh;
    }
    if ((last.stale() || labelKnown)
        && (request.moved() || !last.record().reservations().keys().isEmpty())) {
      requireConsentToDropReservations();
      return fresh;
    }
    return last.record().with(LunMasterAssignment.NONE).afterRestart();
  }

  /**
   * Returns whether this node or its cluster wrote the label. Node names are not unique, so a
   * standalone node also checks that the label names the requested target.
   */
  private boolean isOwnLabel(LunLabel last) {
    return last.owner().equals(owner)
        && (last.isClusterOwned() || last.target().equals(request.target()));
  }

  private void requireConsentToDropReservations() throws CommandException {
    if (!request.moved() || !request.force()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "the reservations in the LUN label of %s may be outdated, so a fenced host might be able to write again. The array was used or unmapped without an update of the label, for example by an earlier release. Stop the hosts that rely on reservations, and then map the array with --moved --force; the LUN keeps its number and WWID, and all reservations are cleared%s"
              .formatted(
                  request.array(),
                  request.atomic()
                      ? ". Together with --atomic, --force also overwrites any data at the end of the array"
                      : ""));
    }
  }

  /**
   * Returns the LUN number that the new LUN must keep, if any. The number comes from the LUN label
   * on the disks, and applies only if that label names the requested target.
   */
  OptionalInt requiredLunNumber() {
    Optional<LunLabel> binding =
        request.moved()
            ? lastMapping()
            : label.filter(stored -> !labelKnown && !request.copy() && !stored.isUnmapped());
    return binding.stream()
        .filter(stored -> stored.target().equals(request.target()))
        .mapToInt(LunLabel::lun)
        .findFirst();
  }

  /**
   * Returns the block sizes that are recorded in the label. A copy of an array keeps the original's
   * block sizes, because the data depends on them.
   */
  Optional<LunLabel.Blocks> blocks() {
    return label.flatMap(LunLabel::blocks);
  }

  /**
   * Returns a warning if the LUN's block size has changed, or might have changed, since the array
   * was last mapped.
   */
  Optional<String> blockSizeWarning(int bytes) {
    if (label.isPresent() && blocks().isEmpty() && request.blockSize().isEmpty()) {
      return Optional.of(
          "its label does not record a block size, so it has %d-byte blocks; if it had another size before, unmap it and map it with --block-size"
              .formatted(bytes));
    }
    return blocks()
        .filter(before -> before.logical() != bytes)
        .map(before ->
            "its block size has changed from %d to %d bytes, so hosts may not recognize existing partitions and file systems"
                .formatted(before.logical(), bytes));
  }

  /**
   * Restores the LUN label on the disks after {@code target map} has failed, so that a retry starts
   * from the same state.
   */
  void restore() throws IOException {
    Optional<LunLabelStore.LabelStorage> storage = unitFactory.arrays().labels().of(array);
    if (storage.isPresent() && labelKnown) {
      LunLabelUpdater.replace(storage.get(), unitFactory.store(), array, label);
    } else if (storage.isPresent()) {
      var _ = storage.get().write(label);
    }
  }

  private Optional<LunLabel> lastMapping() {
    return label.flatMap(LunLabel::lastMapping);
  }

  private LunLabelStore.StoredLabel read() throws CommandException {
    Optional<LunLabelStore.LabelStorage> storage = unitFactory.arrays().labels().of(array);
    try {
      return storage.isPresent() ? storage.get().read() : NO_LABEL;
    } catch (IOException e) {
      if (request.copy()) {
        return NO_LABEL;
      }
      throw new CommandException(
          ExitCode.PROTECTED,
          "cannot read the LUN label of %s: %s; to ignore the label, add --copy and specify the LUN's previous --block-size. The LUN then gets a new WWID. Do this only if no host relies on a reservation"
              .formatted(request.array(), e.getMessage()));
    }
  }

  private long lastLabelNumber() {
    try {
      return unitFactory.store().lastLabelSequence(array);
    } catch (IOException e) {
      return 0; // Without a usable number, the label is treated as unknown to this node.
    }
  }
}
