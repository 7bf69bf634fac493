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
  private final LogicalUnitFactory source;
  private final @Nullable BooleanSupplier mayAnswer;

  private final ConcurrentSkipListMap<String, ServedTarget> all = new ConcurrentSkipListMap<>();
  private final Map<UUID, LogicalUnitFactory.Unit> units = new ConcurrentHashMap<>();
  private volatile Optional<PortalSet> place = Optional.empty();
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
   * @param mayAnswer returns whether this node's state of the targets is currently authoritative,
   *     meaning that no other node can have changed the state; null if no other node ever changes
   *     the state
   */
  ServedTargets(LogicalUnitFactory source, @Nullable BooleanSupplier mayAnswer) {
    this.source = source;
    this.mayAnswer = mayAnswer;
  }

  LogicalUnitFactory source() {
    return source;
  }

  TargetStore store() {
    return source.store();
  }

  boolean mayAnswer() {
    return mayAnswer == null || mayAnswer.getAsBoolean();
  }

  /** Allows initiators to log in at the given portals. */
  void showAt(PortalSet now) {
    place = Optional.of(now);
  }

  Optional<PortalSet> place() {
    return place;
  }

  /** Returns the targets, sorted by name. */
  Collection<ServedTarget> all() {
    return all.values();
  }

  Optional<ServedTarget> find(String name) {
    return Optional.ofNullable(all.get(name));
  }

  List<TargetRecord> records() {
    return all.values().stream().map(ServedTarget::record).toList();
  }

  /**
   * Loads the stored targets. If loading fails, the next call loads the targets that are still
   * missing.
   */
  void load() throws IOException {
    if (!loaded) {
      // No target is removed here, because removing a target would release its LUNs.
      for (TargetRecord record : store().read()) {
        if (record.hasMode() == source.isJoint() && !all.containsKey(record.name())) {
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
   * targets, which have none. A multi-head set ignores any failover targets in the list, and vice
   * versa.
   */
  void follow(List<TargetRecord> records) throws IOException {
    Map<String, TargetRecord> wanted = new LinkedHashMap<>();
    records.stream()
        .filter(one -> one.hasMode() == source.isJoint())
        .forEach(one -> wanted.put(one.name(), one));
    // Remove LUNs first. An array may have moved to another LUN or target, and must never be mapped
    // as two LUNs at once.
    for (ServedTarget target : List.copyOf(all())) {
      TargetRecord old = target.record();
      TargetRecord now = wanted.get(old.name());
      if (now == null) {
        applyRecord(target, old.allowingOnly(List.of()));
        remove(target);
      } else {
        applyRecord(target, now.keeping(old.luns()));
      }
    }
    for (TargetRecord now : wanted.values()) {
      ServedTarget known = all.get(now.name());
      if (known == null) {
        add(now);
      } else {
        applyRecord(known, now);
      }
    }
  }

  private void applyRecord(ServedTarget target, TargetRecord now) throws IOException {
    if (!replace(target, now, () -> {})) {
      throw new IOException(
          "a disk has not yet completed a request from an initiator that no longer has access to %s"
              .formatted(now.name()));
    }
  }

  /** Adds a target with its LUNs. */
  void add(TargetRecord record) throws IOException {
    var target = new ServedTarget(record, source.target(record.name()), mayAnswer, source.env());
    try {
      for (TargetRecord.Lun lun : record.luns()) {
        target.scsi().map(lun.number(), open(record, lun).logical());
      }
    } catch (IOException e) {
      try (Closer each =
          Closer.create()) { // The arrays stay mapped as LUNs, and the caller may retry.
        record.luns().forEach(lun -> each.register(() -> closeUnit(lun)));
      } catch (IOException also) {
        e.addSuppressed(also);
      }
      throw e;
    }
    all.put(record.name(), target);
  }

  private LogicalUnitFactory.Unit open(TargetRecord record, TargetRecord.Lun lun)
      throws IOException {
    LogicalUnitFactory.Unit unit = source.open(record, lun);
    units.put(lun.arrayUuid(), unit);
    return unit;
  }

  /** An action that persists a change. */
  @FunctionalInterface
  interface PersistAction {
    void keep() throws IOException;
  }

  /**
   * Changes a target. Initiators see the new state after the change has been persisted.
   *
   * @return false if a disk request is still in flight for an initiator that the new record denies
   */
  boolean replace(ServedTarget target, TargetRecord now, PersistAction change) throws IOException {
    List<TargetRecord.Lun> gone = missing(target.record(), now);
    List<TargetRecord.Lun> added = missing(now, target.record());
    Map<Integer, LogicalUnitFactory.Unit> fresh = new LinkedHashMap<>();
    try {
      for (TargetRecord.Lun lun : added) {
        fresh.put(lun.number(), open(now, lun));
      }
      change.keep();
    } catch (IOException e) {
      try {
        close(added);
      } catch (IOException also) {
        e.addSuppressed(also);
      }
      throw e;
    }
    gone.forEach(lun -> target.scsi().unmap(lun.number()));
    fresh.forEach((number, unit) -> target.scsi().map(number, unit.logical()));
    boolean over = target.change(now);
    close(gone);
    return over;
  }

  private static List<TargetRecord.Lun> missing(TargetRecord from, TargetRecord in) {
    return from.luns().stream().filter(lun -> !in.luns().contains(lun)).toList();
  }

  /** Removes a target that no initiator uses. */
  void remove(ServedTarget target) throws IOException {
    all.remove(target.record().name());
    close(target.record().luns());
  }

  /**
   * Closes the LUNs and releases their arrays. If a LUN cannot be closed, that LUN's array stays
   * claimed, but the other arrays are still released.
   */
  private void close(List<TargetRecord.Lun> luns) throws IOException {
    try (Closer each = Closer.create()) {
      for (TargetRecord.Lun lun : luns) {
        each.register(() -> {
          closeUnit(lun);
          source.release(lun);
        });
      }
    }
  }

  private void closeUnit(TargetRecord.Lun lun) throws IOException {
    LogicalUnitFactory.Unit unit = units.remove(lun.arrayUuid());
    if (unit != null) {
      unit.rest().close();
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
  void shut(NodeTargetManager.PortalControl door) throws IOException {
    if (!mayAnswer()) {
      // Without a lease, the sessions' commands do not need to be completed.
      all().forEach(ServedTarget::disconnect);
    }
    place = Optional.empty();
    door.close();
    all().forEach(ServedTarget::disconnect);
    for (ServedTarget target : all()) {
      target.awaitNoSessions();
    }
  }

  /**
   * Stops serving all targets, but keeps their arrays mapped as LUNs. No initiator may be
   * connected.
   */
  void clear() throws IOException {
    all.clear();
    try (Closer each = Closer.create()) {
      units.values().forEach(unit -> each.register(unit.rest()));
      units.clear();
    }
  }
}
