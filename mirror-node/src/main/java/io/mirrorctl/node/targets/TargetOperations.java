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
import java.util.random.RandomGenerator;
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
  private final TargetRegistry registry;

  private final ReentrantLock changeLock;
  private final RandomGenerator random;

  /**
   * Creates the operations for a node's targets.
   *
   * @param changeLock the lock that a thread holds while it changes what this node serves
   */
  TargetOperations(TargetRegistry registry, ReentrantLock changeLock, RandomGenerator random) {
    this.random = random;
    this.registry = registry;

    this.changeLock = changeLock;
  }

  /** Applies a change to a target. */
  public String change(TargetChangeRequest change) throws IOException {
    return runExclusively(() -> isMultiHead(change), () -> changeLocally(change));
  }

  /**
   * Applies a change, and prevents other threads and nodes from changing the targets at the same
   * time.
   *
   * @param affectsAllHeads whether all heads must have applied the change before this method
   *     returns
   */
  private String runExclusively(BooleanSupplier affectsAllHeads, Await.Task<String> change)
      throws IOException {
    Optional<MultiHeadTargetService> multiHead = registry.multiHeadService();
    return multiHead.isPresent()
        ? multiHead.get().withChangeLock(affectsAllHeads, () -> runLocked(change))
        : runLocked(change);
  }

  private String runLocked(Await.Task<String> change) throws IOException {
    changeLock.lock();
    try {
      return change.run();
    } finally {
      changeLock.unlock();
    }
  }

  /** Returns whether the change concerns a target that several nodes serve together. */
  private boolean isMultiHead(TargetChangeRequest change) {
    return change instanceof TargetChangeRequest.Create create
        ? create.mode().isPresent()
        : registry.inCluster(change.target()).filter(TargetRecord::hasMode).isPresent();
  }

  private String changeLocally(TargetChangeRequest change) throws IOException {
    if (change instanceof TargetChangeRequest.Create
        && registry.inCluster(change.target()).isPresent()) {
      throw alreadyExists(change.target());
    }
    if (!isMultiHead(change)) {
      ServedTargets served = registry.requireFailoverTargets();
      served.load();
      return change(served, change);
    }
    MultiHeadTargetService multiHead = registry.requireMultiHeadService();
    String message = change(multiHead.served(), change);
    multiHead.updatePortals();
    multiHead.refresh();
    return message;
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

  private String create(ServedTargets served, TargetChangeRequest.Create request)
      throws IOException {
    String name = request.target();
    if (request.mode().equals(Optional.of(IscsiTargetMultipathMode.PROXY))
        && !registry.requireMultiHeadService().hasInterlink()) {
      throw refused(
          "node %s has no interlink, which --mode proxy needs on each node that serves the target; start them with --interlink"
              .formatted(registry.node()));
    }
    if (served.find(name).isPresent()) {
      throw alreadyExists(name);
    }
    var record = new TargetRecord(name, request.mode(), List.of(), List.of());
    served.store().put(record);
    served.add(record);
    return "%s was created; next: mirrorctl target map %s ARRAY, then mirrorctl target allow %s INITIATOR"
        .formatted(name, name, name);
  }

  private static CommandException alreadyExists(String target) {
    return refused("target %s already exists; mirrorctl target list shows it".formatted(target));
  }

  private String delete(ServedTargets served, ServedTarget target) throws IOException {
    String name = target.record().name();
    List<String> remoteInitiators =
        registry
            .multiHeadService()
            .map(multiHead -> multiHead.remoteInitiators(name))
            .orElse(List.of());
    if (!remoteInitiators.isEmpty() || !target.tryDisableLogins()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          ("%s was not deleted, because %s may be using it; log out on that host, or"
                  + " revoke the host's access with mirrorctl target deny %s INITIATOR")
              .formatted(
                  name,
                  String.join(
                      ", ", remoteInitiators.isEmpty() ? target.initiators() : remoteInitiators),
                  name));
    }
    try {
      served.store().remove(name);
    } catch (IOException e) {
      target.enableLogins();
      throw e;
    }
    served.remove(target);
    return name + " is deleted";
  }

  private String map(ServedTargets served, ServedTarget target, TargetChangeRequest.Map request)
      throws IOException {
    BackingArrayProvider.ArrayProperties array = registry.arrays().find(request.array());
    Optional<TargetRegistry.LunUsage> use = registry.usageOnAnyNode(array.uuid());
    if (use.isPresent()) {
      throw refused(
          "%s is %s already; unmap it first with mirrorctl target unmap %s %d"
              .formatted(request.array(), use.get(), use.get().target(), use.get().lun().number()));
    }
    ServedTargets.PersistAction beforePublish =
        target.record().hasMode()
            ? () -> registry.requireMultiHeadService().becomeMaster(array.uuid())
            : () -> {};
    return new MapLunOperation(served, target, request, array)
        .execute(() -> connectedInitiators(target), beforePublish);
  }

  /**
   * Returns the initiators that are connected to the target at any head, and so might have one of
   * its LUNs open.
   */
  private List<String> connectedInitiators(ServedTarget target) {
    return Stream.concat(
            target.initiators().stream(),
            registry.heads().sessions(target.record().name()).stream()
                .map(TargetStatus.Session::initiator))
        .distinct()
        .toList();
  }

  /**
   * Returns the initiators that might be using the target. The result includes the {@linkplain
   * #connectedInitiators connected initiators} and those in the target's access list. An initiator
   * in the access list is included even if it is not connected, because its host might have lost
   * the connection only briefly.
   */
  private List<String> possibleUsers(ServedTarget target) {
    Stream<String> allowed =
        target.record().initiators().stream()
            .map(TargetRecord.Initiator::name)
            .filter(name -> !name.equals(TargetChangeRequest.ANY));
    return Stream.concat(connectedInitiators(target).stream(), allowed).distinct().toList();
  }

  private String unmap(ServedTargets served, ServedTarget target, TargetChangeRequest.Unmap request)
      throws IOException {
    TargetRecord record = target.record();
    TargetRecord.Lun lun =
        record
            .lun(request.lun())
            .orElseThrow(() ->
                refused(
                    "%s has no LUN %d; to list its LUNs, run mirrorctl target list"
                        .formatted(record.name(), request.lun())));
    TargetRecord updated = record.without(lun);
    TargetStore store = served.store();
    ReleasedLunNumbers numbers =
        store
            .releasedNumbers(record.name())
            .withReleased(lun.number(), lun.arrayUuid(), possibleUsers(target));
    var _ =
        served.replace(
            target,
            updated,
            () -> {
              // Record the released LUN number first, so that it cannot be reused.
              store.putReleasedNumbers(record.name(), numbers);
              store.put(updated);
            });
    return "%s is no longer a LUN of %s".formatted(lun.array(), record.name());
  }

  private String allow(ServedTargets served, ServedTarget target, TargetChangeRequest.Allow request)
      throws IOException {
    TargetRecord.Initiator entry =
        target.record().keepingSecret(TargetRecord.Initiator.of(request));
    if (registry.chapPolicy().locksOut(entry)) {
      entry = registry.chapPolicy().generate(entry.name(), random);
    }
    var _ = ChapSecretReader.of(entry);
    TargetRecord updated = target.record().with(entry);
    replace(served, target, updated);
    return "%s may log in to %s%s%s%s"
        .formatted(
            isAny(entry.name()) ? "any initiator" : entry.name(),
            updated.name(),
            entry.chap().map(proof -> " as " + proof.user()).orElse(""),
            served.portalSet().isPresent()
                ? ""
                : ", once this node has a portal: start it with --iscsi ADDR",
            entry.generated().map(secret -> "\n" + secret.settings()).orElse(""));
  }

  /**
   * Returns the generated secret of an initiator, on any node.
   *
   * @param replace whether to generate a new secret first, which only a node that serves the target
   *     can do. Existing sessions continue
   */
  public GeneratedSecret secret(String name, String initiator, boolean replace) throws IOException {
    if (replace) {
      BooleanSupplier isMultiHead =
          () -> registry.inCluster(name).filter(TargetRecord::hasMode).isPresent();
      var _ =
          runExclusively(
              isMultiHead, () -> replaceSecret(isMultiHead.getAsBoolean(), name, initiator));
    }
    TargetRecord target =
        registry.all().stream()
            .filter(one -> one.name().equals(name))
            .findFirst()
            .orElseThrow(() ->
                refused("no target %s; mirrorctl target list shows the targets".formatted(name)));
    TargetRecord.Initiator entry = requireEntry(target, initiator);
    return entry
        .generated()
        .orElseThrow(() ->
            refused(
                entry.chap().isPresent()
                    ? "the secret of %s was not generated; it is in %s"
                        .formatted(initiator, entry.chap().get().secretFile())
                    : "%s has no secret; to generate one, add --new".formatted(initiator)));
  }

  private String replaceSecret(boolean isMultiHead, String name, String initiator)
      throws IOException {
    ServedTargets served =
        isMultiHead
            ? registry.requireMultiHeadService().served()
            : registry.requireFailoverTargets();
    ServedTarget target = find(served, name);
    var _ = requireEntry(target.record(), initiator);
    replace(
        served, target, target.record().with(registry.chapPolicy().generate(initiator, random)));
    return name;
  }

  private static TargetRecord.Initiator requireEntry(TargetRecord target, String initiator)
      throws CommandException {
    return target
        .entry(initiator)
        .orElseThrow(() ->
            refused(
                "%s has no entry for %s; mirrorctl target list shows the entries"
                    .formatted(target.name(), initiator)));
  }

  /**
   * Replaces the target's record. If the new record no longer allows an initiator to log in, this
   * method waits until no request from that initiator can take effect.
   */
  private static void replace(ServedTargets served, ServedTarget target, TargetRecord updated)
      throws IOException {
    if (!served.replace(target, updated, () -> served.store().put(updated))) {
      throw refused(
          "%s no longer allows those initiators, but a disk still has a request from them in flight, which may yet take effect; see mirrorctl why"
              .formatted(updated.name()));
    }
  }

  private static boolean isAny(String initiator) {
    return initiator.equals(TargetChangeRequest.ANY);
  }

  /** Replaces a target's list of allowed initiators. This node must be serving the target. */
  void allowOnly(String name, List<TargetRecord.Initiator> entries) throws IOException {
    Optional<TargetRecord> multiHead = registry.localRecord(name).filter(TargetRecord::hasMode);
    if (multiHead.isEmpty()) {
      var _ = runLocked(() -> allowOnly(registry.requireFailoverTargets(), name, entries));
    } else if (!multiHead.get().initiators().stream()
        .map(TargetRecord.Initiator::withoutGenerated)
        .toList()
        .equals(entries)) {
      // If nothing changes, there is no need to wait for other nodes.
      var _ =
          runExclusively(
              () -> true,
              () -> allowOnly(registry.requireMultiHeadService().served(), name, entries));
    }
  }

  private String allowOnly(ServedTargets served, String name, List<TargetRecord.Initiator> entries)
      throws IOException {
    ServedTarget target = find(served, name);
    for (TargetRecord.Initiator entry : entries) {
      // In a cluster, a head that lacks an initiator's secret refuses that initiator and serves the
      // others.
      if (!registry.isClustered() || !target.record().initiators().contains(entry)) {
        var _ = ChapSecretReader.of(entry);
      }
    }
    TargetRecord updated =
        target
            .record()
            .withInitiators(entries.stream().map(target.record()::keepingSecret).toList());
    if (!updated.equals(target.record())) {
      replace(served, target, updated);
    }
    return name;
  }

  private static String deny(
      ServedTargets served, ServedTarget target, TargetChangeRequest.Deny request)
      throws IOException {
    TargetRecord record = target.record();
    String name = request.initiator();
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

  /**
   * Resumes serving a LUN whose stored reservations have been lost. The LUN then has no
   * reservations.
   */
  public String renew(String array) throws IOException {
    LunRecordAccessor state =
        registry
            .served()
            .flatMap(targets -> targets.unit(array).stream())
            .findFirst()
            .orElseThrow(() ->
                refused(
                    "%s is not a LUN that node %s serves; mirrorctl target list shows which node serves it"
                        .formatted(array, registry.node())))
            .state();
    if (!state.isLost()) {
      throw refused("the reservations of %s are not lost; nothing was changed".formatted(array));
    }
    try {
      state.replaceLostRecord();
    } catch (IOException e) {
      throw refused("%s is not served yet: %s".formatted(array, e.getMessage()));
    }
    return "%s is served again, with nothing reserved".formatted(array);
  }

  /**
   * Returns the object that implements the operator commands for the heads that serve targets
   * together.
   */
  public IscsiHaAdminOperations headOperations() throws IOException {
    return registry.requireMultiHeadService().operations();
  }

  /**
   * Removes a head that is permanently down. The head is no longer advertised to initiators. If the
   * head was a LUN's preferred master, the current master becomes the preferred master.
   */
  public String forget(String head) throws IOException {
    return registry.requireMultiHeadService().forget(head);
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
