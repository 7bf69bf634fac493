package io.mirrorctl.node.targets;

import static io.mirrorctl.node.targets.TargetOperations.refused;

import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.scsi.HeadRoles;
import io.mirrorctl.scsi.LunRecord;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;
import java.util.function.Supplier;

/** Makes one array a LUN of a target, as {@code target map} does. */
final class LunMapping {
  private static final LunCards.Kept NO_CARD = new LunCards.Kept(0, Optional.empty());

  private final ServedTargets served;
  private final TargetStore store;
  private final LunArrays arrays;
  private final ServedTarget target;
  private final TargetRecord record;
  private final TargetChange.Map wanted;
  private final LunArrays.Found array;

  /**
   * What the array goes on with, by the card on its disks: a node that has lost its state finds the
   * rest there.
   *
   * @param record its first one
   * @param number that it had at the same target
   * @param card that the disks have now and that counts still
   */
  private record Origin(LunRecord record, OptionalInt number, Optional<LunCard> card) {}

  /**
   * @param array is in use, and no LUN
   */
  LunMapping(
      ServedTargets served, ServedTarget target, TargetChange.Map wanted, LunArrays.Found array) {
    this.served = served;
    this.store = served.store();
    this.arrays = served.source().arrays();
    this.target = target;
    this.record = target.record();
    this.wanted = wanted;
    this.array = array;
  }

  /**
   * Returns the number of the LUN.
   *
   * @param connected the initiators that may have a disk of the target open; asked after the disks,
   *     which may be slow
   * @param beforeOthersKnow runs when the unit is there, before the change is kept
   */
  int make(Supplier<List<String>> connected, ServedTargets.Keep beforeOthersKnow)
      throws IOException {
    UUID uuid = array.uuid();
    LunNumbers numbers = store.numbers(record.name());
    Origin origin = origin();
    int number = number(numbers, origin, connected.get());
    TargetRecord.Lun lun = shaped(number);
    TargetRecord now = record.with(lun);
    if (!lun.sharedWithNbd()) {
      arrays.claim(uuid);
    }
    boolean done = false;
    try {
      if (!lun.sharedWithNbd()) {
        arrays.claimEverywhere(uuid);
      }
      store.removeLun(uuid); // of an earlier life as a LUN
      // before a target names it: a LUN without a record has lost it
      store.lun(uuid).save(origin.record());
      sign(new LunCard(arrays.cards().owner(), record.name(), number, origin.record()));
      // the array has the LUN's size before any initiator sees it; what fails later undoes this
      arrays.keepAtomicWrites(uuid, lun.atomic(), wanted.force());
      var _ =
          served.replace(
              target,
              now,
              () -> {
                beforeOthersKnow.keep();
                store.put(now);
              });
      done = true;
    } finally {
      if (!done) {
        arrays.release(uuid);
        Optional<LunCards.Place> place = arrays.cards().of(uuid);
        if (origin.card().isPresent() && place.isPresent()) {
          var _ = place.get().write(origin.card()); // it has more than this node
        }
      }
    }
    return number;
  }

  /** Has the array's disks say whose LUN it is. */
  private void sign(LunCard card) throws IOException {
    Optional<LunCards.Place> place = arrays.cards().of(array.uuid());
    if (place.isPresent()) {
      CardKeeper.replace(place.get(), store, array.uuid(), Optional.of(card));
    }
  }

  /** A free number by which no host may mean another array. */
  private int number(LunNumbers numbers, Origin origin, List<String> connected)
      throws CommandException {
    int number;
    if (wanted.lun().isPresent()) {
      number = wanted.lun().getAsInt();
    } else if (origin.number().isPresent()) {
      number = former(origin.number().getAsInt());
    } else {
      number =
          numbers.choose(array.uuid(), record.numbers(), connected).orElseThrow(this::noNumber);
    }
    if (record.lun(number).isPresent()) {
      throw refused(
          "LUN %d of %s is %s; leave --lun out for a free number"
              .formatted(number, record.name(), record.lun(number).get().array()));
    }
    Set<String> users = numbers.users(number, array.uuid(), connected);
    if (!users.isEmpty()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "LUN %d of %s was another array, which %s may still have open, and would write to this one; leave --lun out, or log out there first"
              .formatted(number, record.name(), String.join(", ", users)));
    }
    return number;
  }

  /** The number that hosts know; if another array has it by now, a person has to decide. */
  private int former(int number) throws CommandException {
    if (record.lun(number).isPresent()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s was LUN %d of %s, which is %s now, and hosts may still mean %s by it; take that away first, or choose a number with --lun"
              .formatted(
                  wanted.array(),
                  number,
                  record.name(),
                  record.lun(number).get().array(),
                  wanted.array()));
    }
    return number;
  }

  private CommandException noNumber() {
    return refused(
        record.luns().size() > TargetRecord.HIGHEST_LUN
            ? "%s has %d LUNs, and no target has more; make another one"
                .formatted(record.name(), record.luns().size())
            : "each free number of %s was an array that a connected initiator may still have open; log out there, or make another target"
                .formatted(record.name()));
  }

  private TargetRecord.Lun shaped(int number) throws CommandException {
    String name = wanted.array();
    if (record.needsOrder() && !array.coherent()) {
      throw refused(
          "%s does not order the writes of several nodes, so the heads of %s could leave its disks different; stop it on all nodes, and assemble it with --coherent"
              .formatted(name, record.name()));
    }
    if (array.readOnly() && !wanted.readOnly()) {
      throw refused(
          "%s was assembled with --readonly, so initiators could not write to it; add --read-only"
              .formatted(name));
    }
    int least = Math.max(array.blockBytes(), 512);
    int block = wanted.blockSize().orElse(least);
    if (block < least) {
      throw refused(
          "%s has blocks of %d bytes, and a LUN cannot have smaller ones; leave --block-size out"
              .formatted(name, least));
    }
    boolean thin = wanted.thin().orElse(array.givesBack());
    if (thin && !array.givesBack()) {
      throw refused(
          "the disks of %s take no space back, so the LUN cannot be thin; use --thick"
              .formatted(name));
    }
    return new TargetRecord.Lun(
        number,
        name,
        MdUuid.format(array.uuid()),
        thin,
        wanted.removable(),
        wanted.readOnly(),
        block,
        Math.max(block, array.physicalBlockBytes()),
        wanted.sharedWithNbd(),
        wanted.atomic());
  }

  /**
   * Looks at the array's disks.
   *
   * @throws CommandException if they say that it is another node's LUN, and the command does not
   *     say what is true
   */
  private Origin origin() throws IOException {
    LunCards.Kept found = readCard();
    Optional<LunCard> card = found.card();
    Optional<LunCard> valid = card.filter(one -> !one.isUnmapped()).filter(_ -> isNews(found));
    if (wanted.copy()) {
      return new Origin(
          LunRecord.first(Naa.of(served.source().env().randomUuid())), OptionalInt.empty(), valid);
    }
    if (wanted.moved() && valid.isEmpty()) {
      throw refused(
          "the disks of %s do not say that it was a LUN; leave --moved out"
              .formatted(wanted.array()));
    }
    if (valid.isEmpty()) {
      long identity =
          card.map(one -> one.record().identity()).orElseGet(() -> Naa.of(array.uuid()));
      return new Origin(LunRecord.first(identity), OptionalInt.empty(), valid);
    }
    LunCard known = valid.get();
    if (!wanted.moved() && !known.owner().equals(arrays.cards().owner())) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "the disks of %s say that it is %s, and hosts may rely on what they have reserved there; add --moved if the disks have moved here, which keeps its number and WWID%s, or --copy if they are a copy, which gets a WWID of its own"
              .formatted(
                  wanted.array(),
                  known,
                  known.isOfCluster() ? ", with nothing reserved" : " and all that is reserved"));
    }
    return new Origin(
        known.isOfCluster()
            ? LunRecord.first(known.record().identity())
            : known.record().with(HeadRoles.NONE).started(),
        known.target().equals(wanted.target()) ? OptionalInt.of(known.lun()) : OptionalInt.empty(),
        valid);
  }

  private LunCards.Kept readCard() throws CommandException {
    Optional<LunCards.Place> place = arrays.cards().of(array.uuid());
    try {
      return place.isPresent() ? place.get().read() : NO_CARD;
    } catch (IOException e) {
      if (wanted.copy()) {
        return NO_CARD;
      }
      throw new CommandException(
          ExitCode.PROTECTED,
          "the disks of %s do not tell whose LUN it was: %s; if nothing is reserved any more, add --copy, which gives it a WWID of its own"
              .formatted(wanted.array(), e.getMessage()));
    }
  }

  /** Whether the card was written after all that this node knows of: else the LUN was given up. */
  private boolean isNews(LunCards.Kept found) {
    try {
      return wanted.moved() || found.number() > store.lastCard(array.uuid());
    } catch (IOException e) {
      return true;
    }
  }
}
