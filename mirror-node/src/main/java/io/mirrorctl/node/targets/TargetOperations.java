package io.mirrorctl.node.targets;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.scsi.LunState;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * What operators do to the targets that a node serves. A change counts at once, also for initiators
 * that are connected, and is durable when it is answered.
 *
 * <p>Threading: one thread at a time.
 */
final class TargetOperations {
  private final ServedTargets served;
  private final TargetStore store;
  private final LunArrays arrays;
  private final Function<UUID, Optional<NodeTargets.Use>> use;
  private final Beginning beginning;
  private final Function<String, List<String>> elsewhere;
  private final Env env;

  /** What is done with a new LUN before any other node can know of it. */
  @FunctionalInterface
  interface Beginning {
    void begin(UUID array) throws IOException;
  }

  /**
   * @param use what an array is used for, if it is a LUN
   * @param elsewhere names the initiators that are connected to a target at other heads
   */
  TargetOperations(
      ServedTargets served,
      TargetStore store,
      LunArrays arrays,
      Function<UUID, Optional<NodeTargets.Use>> use,
      Beginning beginning,
      Function<String, List<String>> elsewhere,
      Env env) {
    this.served = served;
    this.store = store;
    this.arrays = arrays;
    this.use = use;
    this.beginning = beginning;
    this.elsewhere = elsewhere;
    this.env = env;
  }

  /** Makes a change; returns what was done, in a sentence. */
  String change(TargetChange change) throws IOException {
    return switch (change) {
      case TargetChange.Create c -> create(c);
      case TargetChange.Delete c -> delete(c);
      case TargetChange.Map c -> map(c);
      case TargetChange.Unmap c -> unmap(c);
      case TargetChange.Allow c -> allow(c);
      case TargetChange.Deny c -> deny(c);
    };
  }

  private String create(TargetChange.Create wanted) throws IOException {
    String name = wanted.target();
    if (served.find(name).isPresent()) {
      throw refused("there is a target %s already; mirrorctl target list shows it".formatted(name));
    }
    var record = new TargetRecord(name, wanted.mode(), List.of(), List.of());
    store.put(record);
    served.add(record);
    return "%s is created; next: mirrorctl target map %s ARRAY, then mirrorctl target allow %s INITIATOR"
        .formatted(name, name, name);
  }

  private String delete(TargetChange.Delete wanted) throws IOException {
    ServedTarget target = find(wanted.target());
    if (!target.retire()) {
      throw inUse(wanted.target(), target.initiators());
    }
    try {
      store.remove(wanted.target());
    } catch (IOException e) {
      target.comeBack();
      throw e;
    }
    served.remove(target);
    return wanted.target() + " is deleted";
  }

  private String map(TargetChange.Map wanted) throws IOException {
    ServedTarget target = find(wanted.target());
    TargetRecord record = target.record();
    LunArrays.Found array = arrays.find(wanted.array());
    Optional<NodeTargets.Use> known = use.apply(array.uuid());
    if (known.isPresent()) {
      throw refused(
          "%s is %s already; take it away there first with mirrorctl target unmap %s %d"
              .formatted(
                  wanted.array(), known.get(), known.get().target(), known.get().lun().number()));
    }
    LunNumbers numbers = store.numbers(record.name());
    LunOrigin origin = LunOrigin.of(wanted, array.uuid(), arrays.cards(), store, env);
    int number =
        wanted.lun().isPresent()
            ? wanted.lun().getAsInt()
            : origin.number().isPresent()
                ? former(wanted, record, origin.number().getAsInt())
                : numbers
                    .choose(array.uuid(), record.numbers(), connected(target))
                    .orElseThrow(() -> noNumber(record));
    if (record.lun(number).isPresent()) {
      throw refused(
          "LUN %d of %s is %s; leave --lun out for a free number"
              .formatted(number, record.name(), record.lun(number).get().array()));
    }
    Set<String> users = numbers.users(number, array.uuid(), connected(target));
    if (!users.isEmpty()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "LUN %d of %s was another array, which %s may still have open, and would write to this one; leave --lun out, or log out there first"
              .formatted(number, record.name(), String.join(", ", users)));
    }
    if (record.mode().filter(TargetMode::needsOrder).isPresent() && !array.coherent()) {
      throw refused(
          "%s does not order the writes of several nodes, so the heads of %s could leave its disks different; stop it on all nodes, and assemble it with --coherent"
              .formatted(wanted.array(), record.name()));
    }
    TargetRecord.Lun lun = shaped(wanted, number, array);
    TargetRecord now = record.with(lun);
    if (!lun.sharedWithNbd()) {
      arrays.claim(array.uuid());
    }
    boolean done = false;
    try {
      if (!lun.sharedWithNbd()) {
        arrays.claimEverywhere(array.uuid());
      }
      store.removeLun(array.uuid()); // of an earlier life as a LUN
      // before a target names it: a LUN without a record has lost it
      store.lun(array.uuid()).save(origin.record());
      sign(
          array.uuid(),
          new LunCard(arrays.cards().owner(), record.name(), number, origin.record()));
      // the array has the LUN's size before any initiator sees it; what fails later undoes this
      arrays.keepAtomicWrites(array.uuid(), lun.atomic(), wanted.force());
      var _ =
          served.replace(
              target,
              now,
              () -> {
                beginning.begin(array.uuid());
                store.put(now);
              });
      done = true;
    } finally {
      if (!done) {
        arrays.release(array.uuid());
        Optional<LunCards.Place> place = arrays.cards().of(array.uuid());
        if (origin.card().isPresent() && place.isPresent()) {
          var _ = place.get().write(origin.card()); // it has more than this node
        }
      }
    }
    return "%s is LUN %d of %s".formatted(wanted.array(), number, record.name());
  }

  /** The number that hosts know; if another array has it by now, a person has to decide. */
  private static int former(TargetChange.Map wanted, TargetRecord record, int number)
      throws CommandException {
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

  /** Has the array's disks say whose LUN it is. */
  private void sign(UUID array, LunCard card) throws IOException {
    Optional<LunCards.Place> place = arrays.cards().of(array);
    if (place.isPresent()) {
      CardKeeper.replace(place.get(), store, array, Optional.of(card));
    }
  }

  /** The initiators that may have a disk of the target open. */
  private List<String> connected(ServedTarget target) {
    return Stream.concat(
            target.initiators().stream(), elsewhere.apply(target.record().name()).stream())
        .distinct()
        .toList();
  }

  /** The same with hosts that are known by name: one may have lost its connection for a moment. */
  private List<String> users(ServedTarget target) {
    Stream<String> known =
        target.record().initiators().stream()
            .map(TargetRecord.Initiator::name)
            .filter(name -> !name.equals(TargetChange.ANY));
    return Stream.concat(connected(target).stream(), known).distinct().toList();
  }

  private static CommandException noNumber(TargetRecord record) {
    return refused(
        record.luns().size() > TargetRecord.HIGHEST_LUN
            ? "%s has %d LUNs, and no target has more; make another one"
                .formatted(record.name(), record.luns().size())
            : "each free number of %s was an array that a connected initiator may still have open; log out there, or make another target"
                .formatted(record.name()));
  }

  private static TargetRecord.Lun shaped(TargetChange.Map wanted, int number, LunArrays.Found array)
      throws CommandException {
    String name = wanted.array();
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

  private String unmap(TargetChange.Unmap wanted) throws IOException {
    ServedTarget target = find(wanted.target());
    TargetRecord record = target.record();
    TargetRecord.Lun lun =
        record
            .lun(wanted.lun())
            .orElseThrow(() ->
                refused(
                    "%s has no LUN %d; mirrorctl target list shows those it has"
                        .formatted(record.name(), wanted.lun())));
    TargetRecord now = record.without(lun);
    LunNumbers numbers =
        store.numbers(record.name()).givenUp(lun.number(), MdUuid.parse(lun.uuid()), users(target));
    var _ =
        served.replace(
            target,
            now,
            () -> {
              store.putNumbers(record.name(), numbers); // first: else the number would be free
              store.put(now);
            });
    return "%s is no LUN of %s any more".formatted(lun.array(), record.name());
  }

  private String allow(TargetChange.Allow wanted) throws IOException {
    ServedTarget target = find(wanted.target());
    TargetRecord.Initiator entry = TargetRecord.Initiator.of(wanted);
    var _ = ChapSecret.of(entry);
    TargetRecord now = target.record().with(entry);
    replace(target, now);
    return "%s may log in to %s%s%s"
        .formatted(
            isAny(entry.name()) ? "any initiator" : entry.name(),
            now.name(),
            entry.chap().map(proof -> " as " + proof.user()).orElse(""),
            served.place().isPresent()
                ? ""
                : ", once this node has a portal: start it with --iscsi ADDR");
  }

  /** Returns once no request of an initiator that the record keeps out can take effect. */
  private void replace(ServedTarget target, TargetRecord now) throws IOException {
    if (!served.replace(target, now, () -> store.put(now))) {
      throw refused(
          "%s lets them in no longer, but a disk still has a request of theirs, which may take effect; see mirrorctl why"
              .formatted(now.name()));
    }
  }

  private static boolean isAny(String initiator) {
    return initiator.equals(TargetChange.ANY);
  }

  /**
   * Lets these in to a target, and nobody else.
   *
   * @param checksAll whether the secrets of those that are let in already have to be there as well
   */
  void allowOnly(String name, List<TargetRecord.Initiator> entries, boolean checksAll)
      throws IOException {
    ServedTarget target = find(name);
    for (TargetRecord.Initiator entry : entries) {
      if (checksAll || !target.record().initiators().contains(entry)) {
        var _ = ChapSecret.of(entry);
      }
    }
    TargetRecord now = target.record().allowingOnly(entries);
    if (!now.equals(target.record())) {
      replace(target, now);
    }
  }

  private String deny(TargetChange.Deny wanted) throws IOException {
    ServedTarget target = find(wanted.target());
    TargetRecord record = target.record();
    String name = wanted.initiator();
    if (!isAny(name) && record.entry(TargetChange.ANY).isPresent()) {
      throw refused(
          "%s lets any initiator in, so %s alone cannot be kept out; allow the others by name, then use mirrorctl target deny %s any"
              .formatted(record.name(), name, record.name()));
    }
    if (record.entry(name).isEmpty()) {
      throw refused(
          "%s does not let %s in; it lets in %s"
              .formatted(
                  record.name(),
                  isAny(name) ? "just any initiator" : name,
                  record.initiators().isEmpty()
                      ? "nobody"
                      : record.initiators().stream()
                          .map(TargetRecord.Initiator::name)
                          .collect(joining(", "))));
    }
    replace(target, record.without(name));
    return "%s may not log in to %s any longer"
        .formatted(isAny(name) ? "an initiator that is not allowed by name" : name, record.name());
  }

  /** Has a LUN served again whose record is lost. */
  static String renew(String array, LunState state) throws IOException {
    if (!state.isLost()) {
      throw refused("the reservations of %s are not lost; nothing was changed".formatted(array));
    }
    try {
      state.renew();
    } catch (IOException e) {
      throw refused("%s is not served yet: %s".formatted(array, e.getMessage()));
    }
    return "%s is served again, with nothing reserved".formatted(array);
  }

  private ServedTarget find(String name) throws CommandException {
    Optional<ServedTarget> target = served.find(name);
    if (target.isEmpty()) {
      throw refused(
          served.all().isEmpty()
              ? "no target %s: this node has none; make it with mirrorctl target create %s"
                  .formatted(name, name)
              : "no target %s: this node has %s"
                  .formatted(
                      name,
                      served.all().stream()
                          .map(one -> one.record().name())
                          .collect(joining(", "))));
    }
    return target.get();
  }

  /** Why a target is not deleted. */
  static CommandException inUse(String target, List<String> initiators) {
    return new CommandException(
        ExitCode.PROTECTED,
        "%s is not deleted, as %s may be using it; log out there, or end that with mirrorctl target deny %s INITIATOR"
            .formatted(target, String.join(", ", initiators), target));
  }

  static CommandException refused(String text) {
    return new CommandException(ExitCode.FAILED, text);
  }
}
