package io.mirrorctl.node.targets;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;

/**
 * Implements the operator commands for the targets that a node serves. A change takes effect
 * immediately, even for connected initiators, and is durable when the method returns. Each method
 * returns a sentence that describes what was done, or throws an exception that explains why the
 * change failed.
 *
 * <p>Threading: may be used from any thread; changes are applied one at a time.
 */
public final class TargetOperations {
  private final TargetRegistry known;

  private final ReentrantLock changes;

  /**
   * Creates the operations for a node's targets.
   *
   * @param changes the lock that a thread holds while it changes what this node serves
   */
  TargetOperations(TargetRegistry known, ReentrantLock changes) {
    this.known = known;

    this.changes = changes;
  }

  /** Applies a change to a target. */
  public String change(TargetChangeRequest change) throws IOException {
    return runExclusively(() -> isJoint(change), () -> changeHere(change));
  }

  /**
   * Applies a change while no other thread or node changes the targets.
   *
   * @param concernsAll whether all heads must have applied the change before this method returns
   */
  private String runExclusively(BooleanSupplier concernsAll, Await.Task<String> change)
      throws IOException {
    Optional<MultiHeadTargetService> joint = known.joint();
    return joint.isPresent()
        ? joint.get().inTurn(concernsAll, () -> locked(change))
        : locked(change);
  }

  private String locked(Await.Task<String> change) throws IOException {
    changes.lock();
    try {
      return change.run();
    } finally {
      changes.unlock();
    }
  }

  /** Returns whether the change concerns a target that several nodes serve together. */
  private boolean isJoint(TargetChangeRequest change) {
    return change instanceof TargetChangeRequest.Create create
        ? create.mode().isPresent()
        : known.inCluster(change.target()).filter(TargetRecord::hasMode).isPresent();
  }

  private String changeHere(TargetChangeRequest change) throws IOException {
    if (change instanceof TargetChangeRequest.Create
        && known.inCluster(change.target()).isPresent()) {
      throw exists(change.target());
    }
    if (!isJoint(change)) {
      ServedTargets served = known.requireSingle();
      served.load();
      return change(served, change);
    }
    MultiHeadTargetService joint = known.requireJoint();
    String done = change(joint.served(), change);
    joint.settle();
    joint.refresh();
    return done;
  }

  private String change(ServedTargets served, TargetChangeRequest change) throws IOException {
    String name = change.target();
    return switch (change) {
      case TargetChangeRequest.Create c -> create(served, c);
      case TargetChangeRequest.Delete _ -> delete(served, find(served, name));
      case TargetChangeRequest.Map c -> map(served, find(served, name), c);
      case TargetChangeRequest.Unmap c -> unmap(served, find(served, name), c);
      case TargetChangeRequest.Allow c -> allow(served, find(served, name), c);
      case TargetChangeRequest.Deny c -> deny(served, find(served, name), c);
    };
  }

  private String create(ServedTargets served, TargetChangeRequest.Create wanted)
      throws IOException {
    String name = wanted.target();
    if (wanted.mode().equals(Optional.of(IscsiTargetMultipathMode.PROXY))
        && !known.requireJoint().hasInterlink()) {
      throw refused(
          "node %s has no interlink, which --mode proxy needs on each node that serves the target; start them with --interlink"
              .formatted(known.node()));
    }
    if (served.find(name).isPresent()) {
      throw exists(name);
    }
    var record = new TargetRecord(name, wanted.mode(), List.of(), List.of());
    served.store().put(record);
    served.add(record);
    return "%s was created; next: mirrorctl target map %s ARRAY, then mirrorctl target allow %s INITIATOR"
        .formatted(name, name, name);
  }

  private static CommandException exists(String target) {
    return refused("target %s already exists; mirrorctl target list shows it".formatted(target));
  }

  private String delete(ServedTargets served, ServedTarget target) throws IOException {
    String name = target.record().name();
    List<String> elsewhere =
        known.joint().map(joint -> joint.initiatorsElsewhere(name)).orElse(List.of());
    if (!elsewhere.isEmpty() || !target.retire()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          ("%s was not deleted, because %s may be using it; log out on that host, or"
                  + " revoke the host's access with mirrorctl target deny %s INITIATOR")
              .formatted(
                  name,
                  String.join(", ", elsewhere.isEmpty() ? target.initiators() : elsewhere),
                  name));
    }
    try {
      served.store().remove(name);
    } catch (IOException e) {
      target.unretire();
      throw e;
    }
    served.remove(target);
    return name + " is deleted";
  }

  private String map(ServedTargets served, ServedTarget target, TargetChangeRequest.Map wanted)
      throws IOException {
    LunArrayProvider.ArrayProperties array = known.arrays().find(wanted.array());
    Optional<TargetRegistry.Use> use = known.anyUse(array.uuid());
    if (use.isPresent()) {
      throw refused(
          "%s is %s already; unmap it first with mirrorctl target unmap %s %d"
              .formatted(wanted.array(), use.get(), use.get().target(), use.get().lun().number()));
    }
    ServedTargets.PersistAction beforeOthersKnow =
        target.record().hasMode()
            ? () -> known.requireJoint().becomeMaster(array.uuid())
            : () -> {};
    return new MapLunOperation(served, target, wanted, array)
        .make(() -> connected(target), beforeOthersKnow);
  }

  /** Returns the initiators that may have a LUN of the target open. */
  private List<String> connected(ServedTarget target) {
    return Stream.concat(
            target.initiators().stream(),
            known.heads().sessions(target.record().name()).stream()
                .map(TargetStatus.Session::initiator))
        .distinct()
        .toList();
  }

  /**
   * Returns the initiators that may be using the target. The result includes the {@link #connected}
   * initiators and all initiators that the target's access list names. A listed initiator is
   * included even if it is not connected, because its host may have lost the connection only
   * briefly.
   */
  private List<String> users(ServedTarget target) {
    Stream<String> known =
        target.record().initiators().stream()
            .map(TargetRecord.Initiator::name)
            .filter(name -> !name.equals(TargetChangeRequest.ANY));
    return Stream.concat(connected(target).stream(), known).distinct().toList();
  }

  private String unmap(ServedTargets served, ServedTarget target, TargetChangeRequest.Unmap wanted)
      throws IOException {
    TargetRecord record = target.record();
    TargetRecord.Lun lun =
        record
            .lun(wanted.lun())
            .orElseThrow(() ->
                refused(
                    "%s has no LUN %d; to list its LUNs, run mirrorctl target list"
                        .formatted(record.name(), wanted.lun())));
    TargetRecord now = record.without(lun);
    TargetStore store = served.store();
    ReleasedLunNumbers numbers =
        store.numbers(record.name()).withReleased(lun.number(), lun.arrayUuid(), users(target));
    var _ =
        served.replace(
            target,
            now,
            () -> {
              // Record the released LUN number first, so that it cannot be reused.
              store.putNumbers(record.name(), numbers);
              store.put(now);
            });
    return "%s is no longer a LUN of %s".formatted(lun.array(), record.name());
  }

  private static String allow(
      ServedTargets served, ServedTarget target, TargetChangeRequest.Allow wanted)
      throws IOException {
    TargetRecord.Initiator entry = TargetRecord.Initiator.of(wanted);
    var _ = ChapSecretReader.of(entry);
    TargetRecord now = target.record().with(entry);
    replace(served, target, now);
    return "%s may log in to %s%s%s"
        .formatted(
            isAny(entry.name()) ? "any initiator" : entry.name(),
            now.name(),
            entry.chap().map(proof -> " as " + proof.user()).orElse(""),
            served.place().isPresent()
                ? ""
                : ", once this node has a portal: start it with --iscsi ADDR");
  }

  /**
   * Replaces the target's record. If the new record excludes an initiator, this method waits until
   * no request from that initiator can take effect.
   */
  private static void replace(ServedTargets served, ServedTarget target, TargetRecord now)
      throws IOException {
    if (!served.replace(target, now, () -> served.store().put(now))) {
      throw refused(
          "%s no longer allows those initiators, but a disk still has a request from them in flight, which may yet take effect; see mirrorctl why"
              .formatted(now.name()));
    }
  }

  private static boolean isAny(String initiator) {
    return initiator.equals(TargetChangeRequest.ANY);
  }

  /** Replaces the allowed initiators of a target that this node serves with the given entries. */
  void allowOnly(String name, List<TargetRecord.Initiator> entries) throws IOException {
    Optional<TargetRecord> joint = known.localRecord(name).filter(TargetRecord::hasMode);
    if (joint.isEmpty()) {
      var _ = locked(() -> allowOnly(known.requireSingle(), name, entries));
    } else if (!joint.get().initiators().equals(entries)) {
      // If nothing changes, there is no need to wait for other nodes.
      var _ =
          runExclusively(() -> true, () -> allowOnly(known.requireJoint().served(), name, entries));
    }
  }

  private String allowOnly(ServedTargets served, String name, List<TargetRecord.Initiator> entries)
      throws IOException {
    ServedTarget target = find(served, name);
    for (TargetRecord.Initiator entry : entries) {
      // In a cluster, a head that lacks an initiator's secret refuses that initiator and serves the
      // others.
      if (!known.isShared() || !target.record().initiators().contains(entry)) {
        var _ = ChapSecretReader.of(entry);
      }
    }
    TargetRecord now = target.record().allowingOnly(entries);
    if (!now.equals(target.record())) {
      replace(served, target, now);
    }
    return name;
  }

  private static String deny(
      ServedTargets served, ServedTarget target, TargetChangeRequest.Deny wanted)
      throws IOException {
    TargetRecord record = target.record();
    String name = wanted.initiator();
    if (!isAny(name) && record.entry(TargetChangeRequest.ANY).isPresent()) {
      throw refused(
          ("%s allows any initiator, so %s cannot be denied individually; allow the"
                  + " others by name, then use mirrorctl target deny %s any")
              .formatted(record.name(), name, record.name()));
    }
    if (record.entry(name).isEmpty()) {
      throw refused(
          "%s does not allow %s; it allows %s"
              .formatted(
                  record.name(),
                  isAny(name) ? "arbitrary initiators" : name,
                  record.initiators().isEmpty()
                      ? "nobody"
                      : record.initiators().stream()
                          .map(TargetRecord.Initiator::name)
                          .collect(joining(", "))));
    }
    replace(served, target, record.without(name));
    return "%s may no longer log in to %s"
        .formatted(isAny(name) ? "an initiator that is not allowed by name" : name, record.name());
  }

  /** Resumes serving an array as a LUN although its reservations have been lost. */
  public String renew(String array) throws IOException {
    LunRecordAccessor state =
        known
            .served()
            .flatMap(some -> some.unit(array).stream())
            .findFirst()
            .orElseThrow(() ->
                refused(
                    "%s is not a LUN that node %s serves; mirrorctl target list shows which node serves it"
                        .formatted(array, known.node())))
            .state();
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

  /** Returns the operator commands for the heads that serve targets together. */
  public IscsiHaAdminOperations headOperations() throws IOException {
    return known.requireJoint().operations();
  }

  /**
   * Removes a head that will not return. The head is no longer advertised to initiators. If a LUN
   * preferred the removed head, the LUN now prefers its current master.
   */
  public String forget(String head) throws IOException {
    return known.requireJoint().forget(head);
  }

  private static ServedTarget find(ServedTargets served, String name) throws CommandException {
    Optional<ServedTarget> target = served.find(name);
    if (target.isEmpty()) {
      throw refused(
          served.all().isEmpty()
              ? "no target %s: this node has none; create it with mirrorctl target create %s"
                  .formatted(name, name)
              : "no target %s: this node has %s"
                  .formatted(
                      name,
                      served.records().stream().map(TargetRecord::name).collect(joining(", "))));
    }
    return target.get();
  }

  static CommandException refused(String text) {
    return new CommandException(ExitCode.FAILED, text);
  }
}
