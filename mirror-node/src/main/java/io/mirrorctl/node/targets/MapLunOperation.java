package io.mirrorctl.node.targets;

import static io.mirrorctl.node.targets.TargetOperations.refused;
import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.scsi.state.LunRecord;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Supplier;

/** The {@code target map} operation, which makes one array a LUN of a target. */
final class MapLunOperation {
  private static final System.Logger LOG = System.getLogger(MapLunOperation.class.getName());

  private final ServedTargets served;
  private final TargetStore store;
  private final BackingArrayProvider arrays;
  private final ServedTarget target;
  private final TargetRecord record;
  private final TargetChangeRequest.Map request;
  private final BackingArrayProvider.ArrayProperties array;

  /**
   * Prepares the operation.
   *
   * @param array an array that is running and is not a LUN yet
   */
  MapLunOperation(
      ServedTargets served,
      ServedTarget target,
      TargetChangeRequest.Map request,
      BackingArrayProvider.ArrayProperties array) {
    this.served = served;
    this.store = served.store();
    this.arrays = served.unitFactory().arrays();
    this.target = target;
    this.record = target.record();
    this.request = request;
    this.array = array;
  }

  /**
   * Maps the array and returns the message for the operator.
   *
   * @param connected supplies the initiators that may have a LUN of the target open; called after
   *     the disks have been read, which may be slow
   * @param beforePersist runs after the logical unit has been created, before the change is
   *     persisted
   */
  String execute(Supplier<List<String>> connected, ServedTargets.PersistAction beforePersist)
      throws IOException {
    UUID uuid = array.uuid();
    ReleasedLunNumbers numbers = store.releasedNumbers(record.name());
    var importer = new LunLabelImporter(served.unitFactory(), request, uuid);
    LunRecord initialRecord = importer.initialRecord();
    int number = chooseLunNumber(numbers, importer, connected.get());
    TargetRecord.Lun lun = createLun(number, importer.blocks());
    TargetRecord updated = record.with(lun);
    if (!lun.sharedWithNbd()) {
      arrays.claim(uuid);
    }
    boolean labelled = false;
    boolean done = false;
    try {
      if (!lun.sharedWithNbd()) {
        arrays.claimEverywhere(uuid);
      }
      // Remove any LUN record of an earlier mapping. Save the new record before a target refers to
      // the array, because a mapped LUN without a record is treated as lost.
      store.removeLun(uuid);
      store.lunRecordStore(uuid).save(initialRecord);
      labelled = true;
      writeLabel(LunLabel.of(arrays.labels().owner(), record.name(), lun, initialRecord));
      // Give the array the LUN's size before any initiator sees the LUN. The size change is undone
      // if a later step fails.
      arrays.setAtomicWrites(uuid, lun.atomic(), request.force());
      var _ =
          served.replace(
              target,
              updated,
              () -> {
                beforePersist.persist();
                store.put(updated);
              });
      done = true;
    } finally {
      if (!done) {
        arrays.release(uuid);
        if (labelled) {
          importer.restore();
        }
      }
    }
    Optional<String> warning = importer.blockSizeWarning(lun.blockSize());
    warning.ifPresent(text -> LOG.log(Level.WARNING, "{0}: {1}", request.array(), text));
    return "%s is LUN %d of %s%s"
        .formatted(request.array(), number, request.target(), warning.map("; "::concat).orElse(""));
  }

  /** Writes the LUN label to the array's disks. */
  private void writeLabel(LunLabel label) throws IOException {
    Optional<LunLabelStore.LabelStorage> storage = arrays.labels().of(array.uuid());
    if (storage.isPresent()) {
      LunLabelUpdater.replace(storage.get(), store, array.uuid(), Optional.of(label));
    }
  }

  /**
   * Returns a free LUN number, avoiding numbers that a host might still associate with another
   * array.
   */
  private int chooseLunNumber(
      ReleasedLunNumbers numbers, LunLabelImporter importer, List<String> connected)
      throws CommandException {
    int number;
    if (request.lun().isPresent()) {
      number = request.lun().getAsInt();
    } else if (importer.requiredLunNumber().isPresent()) {
      number = requireFormerNumberFree(importer.requiredLunNumber().getAsInt());
    } else {
      number =
          numbers
              .choose(array.uuid(), record.lunNumbers(), connected)
              .orElseThrow(this::noFreeNumberError);
    }
    if (record.lun(number).isPresent()) {
      throw refused(
          "LUN %d of %s is %s; omit --lun to use a free number"
              .formatted(number, record.name(), record.lun(number).get().array()));
    }
    Set<String> users = numbers.staleInitiators(number, array.uuid(), connected);
    if (!users.isEmpty()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          ("LUN %d of %s previously belonged to another array, and %s may still have"
                  + " that LUN open, so writes meant for the other array could reach this one;"
                  + " omit --lun, or log out of the target on that host first")
              .formatted(number, record.name(), String.join(", ", users)));
    }
    return number;
  }

  /**
   * Returns the array's former LUN number, which hosts still associate with the array. Throws an
   * exception if another array now has that number. Only the operator can resolve such a conflict.
   */
  private int requireFormerNumberFree(int number) throws CommandException {
    if (record.lun(number).isPresent()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          ("%s was LUN %d of %s, but that number now belongs to %s, and hosts may still"
                  + " expect %s at that number; unmap the other array first, or choose a number"
                  + " with --lun")
              .formatted(
                  request.array(),
                  number,
                  record.name(),
                  record.lun(number).get().array(),
                  request.array()));
    }
    return number;
  }

  private CommandException noFreeNumberError() {
    return refused(
        record.luns().size() > TargetRecord.MAX_LUN
            ? "%s has %d LUNs, which is the maximum; create another target"
                .formatted(record.name(), record.luns().size())
            : ("each free number of %s belonged to an array that a connected initiator may"
                    + " still have open; log out there, or create another target")
                .formatted(record.name()));
  }

  private String coherentRestartAdvice() {
    String name = ShellQuoter.quote(request.array());
    String readOnly = array.readOnly() ? " --readonly" : "";
    if (array.volume()) {
      // The files of a forgotten volume are unclaimed, and cannot be assembled as disks.
      return ("Run mirrorctl stop %1$s on every node, and then run"
              + " mirrorctl assemble %1$s%2$s --coherent --remember on every node")
          .formatted(name, readOnly);
    }
    return ("If the nodes' configuration lists the array, set coherent: true there, stop the array"
            + " on all nodes, and restart them. Otherwise, run: mirrorctl stop %1$s --forget &&"
            + " mirrorctl assemble %1$s %2$s%3$s%4$s --coherent --remember")
        .formatted(
            name,
            array.disks().stream().map(ShellQuoter::quote).collect(joining(" ")),
            array.degraded() ? " --run" : "",
            readOnly);
  }

  private TargetRecord.Lun createLun(int number, Optional<LunLabel.Blocks> recorded)
      throws CommandException {
    String name = request.array();
    if (record.needsWriteOrdering() && !array.coherent()) {
      throw refused(
          ("%s does not order the writes of several nodes, so the heads of %s could"
                  + " cause mismatches between its disks. %s")
              .formatted(name, record.name(), coherentRestartAdvice()));
    }
    if (array.readOnly() && !request.readOnly()) {
      throw refused(
          "%s was assembled with --readonly, so initiators could not write to it; add --read-only"
              .formatted(name));
    }
    int minBlockSize = array.blockBytes() > 512 ? 4096 : 512;
    int block =
        request.blockSize().orElse(recorded.map(LunLabel.Blocks::logical).orElse(minBlockSize));
    if (block < minBlockSize && recorded.filter(before -> before.logical() == block).isPresent()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s was a LUN with %d-byte blocks, but the array now has %d-byte sectors; restore its sector size, or give --block-size %d if hosts no longer need its partitions and file systems"
              .formatted(name, block, array.blockBytes(), minBlockSize));
    }
    if (block < minBlockSize) {
      throw refused(
          "%s has blocks of %d bytes, and a LUN cannot have smaller ones; omit --block-size"
              .formatted(name, array.blockBytes()));
    }
    boolean thin = request.thin().orElse(array.discardZeroes());
    if (thin && !array.discardZeroes()) {
      throw refused(
          "the disks of %s do not support discard, so the LUN cannot be thin; use --thick"
              .formatted(name));
    }
    return new TargetRecord.Lun(
        number,
        name,
        MdUuid.format(array.uuid()),
        thin,
        request.removable(),
        request.readOnly(),
        block,
        recorded
            .filter(before -> before.logical() == block)
            .map(LunLabel.Blocks::physical)
            .orElse(Math.max(block, array.physicalBlockBytes())),
        request.sharedWithNbd(),
        request.atomic());
  }
}
