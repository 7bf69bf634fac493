package io.mirrorctl.node.targets;

import com.google.common.io.Closer;
import io.mirrorctl.iscsi.IscsiTargetLookup.PortalAddress;
import java.io.IOException;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * A set of targets that this node presents to initiators, with their logical units. A set holds
 * either multi-head targets or failover targets, never both. A multi-head target has an {@link
 * IscsiTargetMultipathMode}, and several nodes serve it concurrently. A failover target is served
 * by one node at a time.
 *
 * <p>Threading: one thread at a time modifies the set, and any thread may read it.
 */
final class ServedTargets {
  private final LogicalUnitFactory unitFactory;
  private final @Nullable BooleanSupplier authoritative;

  private final ConcurrentSkipListMap<String, ServedTarget> targets = new ConcurrentSkipListMap<>();
  private final Map<UUID, LogicalUnitFactory.Unit> units = new ConcurrentHashMap<>();
  private volatile Optional<PortalSet> portalSet = Optional.empty();
  private volatile boolean loaded;

  /**
   * The portals at which initiators find the targets.
   *
   * @param group the tag of this node's portal group
   * @param portals the portals on all nodes that serve the targets
   */
  record PortalSet(int group, Supplier<List<PortalAddress>> portals) {}

  /**
   * Creates an empty set.
   *
   * @param authoritative returns true as long as no other node can have changed the state of the
   *     targets; null if no other node ever changes that state
   */
  ServedTargets(LogicalUnitFactory unitFactory, @Nullable BooleanSupplier authoritative) {
    this.unitFactory = unitFactory;
    this.authoritative = authoritative;
  }

  LogicalUnitFactory unitFactory() {
    return unitFactory;
  }

  TargetStore store() {
    return unitFactory.store();
  }

  boolean isAuthoritative() {
    return authoritative == null || authoritative.getAsBoolean();
  }

  /** Allows initiators to log in at the given portals. */
  void advertiseAt(PortalSet updated) {
    portalSet = Optional.of(updated);
  }

  Optional<PortalSet> portalSet() {
    return portalSet;
  }

  /** Returns the targets, sorted by name. */
  Collection<ServedTarget> all() {
    return targets.values();
  }

  Optional<ServedTarget> find(String name) {
    return Optional.ofNullable(targets.get(name));
  }

  List<TargetRecord> records() {
    return targets.values().stream().map(ServedTarget::record).toList();
  }

  /** Loads the stored targets. If loading fails, the next call loads the remaining targets. */
  void load() throws IOException {
    if (!loaded) {
      // No target is removed here, because removing a target would release its LUNs.
      for (TargetRecord record : store().read()) {
        if (record.hasMode() == unitFactory.isMultiHead() && !targets.containsKey(record.name())) {
          add(record);
        }
      }
      loaded = true;
    }
  }

  /** Returns whether {@link #load} has succeeded. */
  boolean isLoaded() {
    return loaded;
  }

  /**
   * Updates this set so that it serves exactly the given targets. Each set serves only one kind of
   * target: multi-head targets, which have an {@link IscsiTargetMultipathMode}, or failover
   * targets, which have no mode. A multi-head set ignores any failover targets in the list, and
   * vice versa.
   */
  void reconcile(List<TargetRecord> records) throws IOException {
    Map<String, TargetRecord> wanted = new LinkedHashMap<>();
    records.stream()
        .filter(one -> one.hasMode() == unitFactory.isMultiHead())
        .forEach(one -> wanted.put(one.name(), one));
    // Remove LUNs first. An array may have moved to another LUN or target, and must never be mapped
    // as two LUNs at once.
    for (ServedTarget target : List.copyOf(all())) {
      TargetRecord old = target.record();
      TargetRecord updated = wanted.get(old.name());
      if (updated == null) {
        applyRecord(target, old.withInitiators(List.of()));
        remove(target);
      } else {
        applyRecord(target, updated.retainingLuns(old.luns()));
      }
    }
    for (TargetRecord updated : wanted.values()) {
      ServedTarget existing = targets.get(updated.name());
      if (existing == null) {
        add(updated);
      } else {
        applyRecord(existing, updated);
      }
    }
  }

  private void applyRecord(ServedTarget target, TargetRecord updated) throws IOException {
    if (!replace(target, updated, () -> {})) {
      throw new IOException(
          "a disk has not yet completed a request from an initiator that no longer has access to %s"
              .formatted(updated.name()));
    }
  }

  /** Adds a target with its LUNs. */
  void add(TargetRecord record) throws IOException {
    var target =
        new ServedTarget(
            record,
            unitFactory.newTarget(record.name()),
            authoritative,
            new SessionJournal(record.name(), store().sessions(), unitFactory.env()),
            unitFactory.env());
    try {
      for (TargetRecord.Lun lun : record.luns()) {
        target.scsi().map(lun.number(), open(record, lun).logical());
      }
    } catch (IOException e) {
      try (Closer closer =
          Closer.create()) { // The arrays stay mapped as LUNs, and the caller may retry.
        record.luns().forEach(lun -> closer.register(() -> closeUnit(lun)));
      } catch (IOException closeFailure) {
        e.addSuppressed(closeFailure);
      }
      throw e;
    }
    targets.put(record.name(), target);
  }

  private LogicalUnitFactory.Unit open(TargetRecord record, TargetRecord.Lun lun)
      throws IOException {
    LogicalUnitFactory.Unit unit = unitFactory.open(record, lun);
    units.put(lun.arrayUuid(), unit);
    return unit;
  }

  /** An action that persists a change. */
  @FunctionalInterface
  interface PersistAction {
    void persist() throws IOException;
  }

  /**
   * Changes a target. Initiators see the new state after the change has been persisted.
   *
   * @return false if a disk request is still in flight for an initiator that the new record denies
   */
  boolean replace(ServedTarget target, TargetRecord updated, PersistAction change)
      throws IOException {
    List<TargetRecord.Lun> removed = lunDifference(target.record(), updated);
    List<TargetRecord.Lun> added = lunDifference(updated, target.record());
    Map<Integer, LogicalUnitFactory.Unit> opened = new LinkedHashMap<>();
    try {
      for (TargetRecord.Lun lun : added) {
        opened.put(lun.number(), open(updated, lun));
      }
      change.persist();
    } catch (IOException e) {
      try {
        close(added);
      } catch (IOException closeFailure) {
        e.addSuppressed(closeFailure);
      }
      throw e;
    }
    removed.forEach(lun -> target.scsi().unmap(lun.number()));
    opened.forEach((number, unit) -> target.scsi().map(number, unit.logical()));
    boolean drained = target.applyRecord(updated);
    close(removed);
    return drained;
  }

  private static List<TargetRecord.Lun> lunDifference(TargetRecord from, TargetRecord in) {
    return from.luns().stream().filter(lun -> !in.luns().contains(lun)).toList();
  }

  /** Removes a target that no initiator uses. */
  void remove(ServedTarget target) throws IOException {
    targets.remove(target.record().name());
    close(target.record().luns());
  }

  /**
   * Closes the LUNs and releases their arrays. If a LUN cannot be closed, its array stays reserved
   * for iSCSI, but the other arrays are still released.
   */
  private void close(List<TargetRecord.Lun> luns) throws IOException {
    try (Closer closer = Closer.create()) {
      for (TargetRecord.Lun lun : luns) {
        closer.register(() -> {
          closeUnit(lun);
          unitFactory.release(lun);
        });
      }
    }
  }

  private void closeUnit(TargetRecord.Lun lun) throws IOException {
    LogicalUnitFactory.Unit unit = units.remove(lun.arrayUuid());
    if (unit != null) {
      unit.resources().close();
    }
  }

  /** Returns the logical unit of the array that has the given name on this node. */
  Optional<LogicalUnitFactory.Unit> unit(String array) {
    return units.values().stream().filter(one -> one.medium().name().equals(array)).findFirst();
  }

  /** Returns the logical units by array UUID. */
  Map<UUID, LogicalUnitFactory.Unit> units() {
    return units;
  }

  /** Stops accepting logins, and returns when no initiator is connected. */
  void closePortals(NodeTargetManager.PortalControl portalControl) throws IOException {
    if (!isAuthoritative()) {
      // Without a lease, the sessions' commands do not need to be completed.
      all().forEach(ServedTarget::disconnect);
    }
    portalSet = Optional.empty();
    portalControl.close();
    all().forEach(ServedTarget::disconnect);
    for (ServedTarget target : all()) {
      target.awaitNoSessions();
    }
  }

  /**
   * Stops serving all targets, but keeps their arrays mapped as LUNs. All initiators must already
   * be disconnected.
   */
  void clear() throws IOException {
    targets.clear();
    try (Closer closer = Closer.create()) {
      units.values().forEach(unit -> closer.register(unit.resources()));
      units.clear();
    }
  }
}
