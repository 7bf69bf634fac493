package io.mirrorctl.node.targets;

import com.google.common.io.Closer;
import io.mirrorctl.iscsi.Targets.PortalAddress;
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
 * Targets that this node shows to initiators, with their units: those with a mode, or those
 * without.
 *
 * <p>Threading: one thread at a time changes them, any reads.
 */
final class ServedTargets {
  private final UnitSource source;
  private final @Nullable BooleanSupplier mayAnswer;

  private final ConcurrentSkipListMap<String, ServedTarget> all = new ConcurrentSkipListMap<>();
  private final Map<UUID, UnitSource.Unit> units = new ConcurrentHashMap<>();
  private volatile Optional<Place> place = Optional.empty();
  private volatile boolean loaded;

  /**
   * Where initiators find them.
   *
   * @param group tag of this node's portal group
   * @param portals on all nodes that serve them
   */
  record Place(int group, Supplier<List<PortalAddress>> portals) {}

  /**
   * None yet.
   *
   * @param mayAnswer whether what this node knows of them counts at this moment, and no other node
   *     can have changed it; null if none ever does
   */
  ServedTargets(UnitSource source, @Nullable BooleanSupplier mayAnswer) {
    this.source = source;
    this.mayAnswer = mayAnswer;
  }

  UnitSource source() {
    return source;
  }

  TargetStore store() {
    return source.store();
  }

  boolean mayAnswer() {
    return mayAnswer == null || mayAnswer.getAsBoolean();
  }

  /** Initiators can log in there from now on. */
  void showAt(Place now) {
    place = Optional.of(now);
  }

  Optional<Place> place() {
    return place;
  }

  /** By their names. */
  Collection<ServedTarget> all() {
    return all.values();
  }

  Optional<ServedTarget> find(String name) {
    return Optional.ofNullable(all.get(name));
  }

  List<TargetRecord> records() {
    return all.values().stream().map(ServedTarget::record).toList();
  }

  /** Begins with what is kept. If that fails, the next call goes on with what is missing. */
  void load() throws IOException {
    if (!loaded) {
      for (TargetRecord record : store().read()) { // removes none: that would release its LUNs
        if (record.hasMode() == source.isJoint() && !all.containsKey(record.name())) {
          add(record);
        }
      }
      loaded = true;
    }
  }

  /** Whether {@link #load} has succeeded. */
  boolean isLoaded() {
    return loaded;
  }

  /** Serves what those of the records say that are of its kind, and nothing else. */
  void follow(List<TargetRecord> records) throws IOException {
    Map<String, TargetRecord> wanted = new LinkedHashMap<>();
    records.stream()
        .filter(one -> one.hasMode() == source.isJoint())
        .forEach(one -> wanted.put(one.name(), one));
    // an array may be another LUN now, also of another target, and is not two at a time
    for (ServedTarget target : List.copyOf(all())) {
      TargetRecord old = target.record();
      TargetRecord now = wanted.get(old.name());
      if (now == null) {
        become(target, old.allowingOnly(List.of()));
        remove(target);
      } else {
        become(target, now.keeping(old.luns()));
      }
    }
    for (TargetRecord now : wanted.values()) {
      ServedTarget known = all.get(now.name());
      if (known == null) {
        add(now);
      } else {
        become(known, now);
      }
    }
  }

  private void become(ServedTarget target, TargetRecord now) throws IOException {
    if (!replace(target, now, () -> {})) {
      throw new IOException(
          "a disk still has a request of an initiator that %s lets in no longer"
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
      try (Closer each = Closer.create()) { // they stay LUNs, and it may be tried again
        record.luns().forEach(lun -> each.register(() -> closeUnit(lun)));
      } catch (IOException also) {
        e.addSuppressed(also);
      }
      throw e;
    }
    all.put(record.name(), target);
  }

  private UnitSource.Unit open(TargetRecord record, TargetRecord.Lun lun) throws IOException {
    UnitSource.Unit unit = source.open(record, lun);
    units.put(lun.arrayUuid(), unit);
    return unit;
  }

  /** What makes a change last. */
  @FunctionalInterface
  interface Keep {
    void keep() throws IOException;
  }

  /**
   * Changes a target: initiators see what is new once the change is kept.
   *
   * @return false if a disk still has a request of an initiator that the record keeps out
   */
  boolean replace(ServedTarget target, TargetRecord now, Keep change) throws IOException {
    List<TargetRecord.Lun> gone = missing(target.record(), now);
    List<TargetRecord.Lun> added = missing(now, target.record());
    Map<Integer, UnitSource.Unit> fresh = new LinkedHashMap<>();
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

  /** Takes a target away that nobody uses. */
  void remove(ServedTarget target) throws IOException {
    all.remove(target.record().name());
    close(target.record().luns());
  }

  /** They are no LUNs any more; one that cannot be closed keeps only its own array. */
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
    UnitSource.Unit unit = units.remove(lun.arrayUuid());
    if (unit != null) {
      unit.rest().close();
    }
  }

  /** The unit of the array that this node knows by a name. */
  Optional<UnitSource.Unit> unit(String array) {
    return units.values().stream().filter(one -> one.medium().name().equals(array)).findFirst();
  }

  /** The units by their arrays. */
  Map<UUID, UnitSource.Unit> units() {
    return units;
  }

  /** Lets initiators in no more, and returns when none is connected. */
  void shut(NodeTargets.Door door) throws IOException {
    if (!mayAnswer()) {
      all().forEach(ServedTarget::disconnect); // their commands need not be finished
    }
    place = Optional.empty();
    door.close();
    all().forEach(ServedTarget::disconnect);
    for (ServedTarget target : all()) {
      target.awaitNobody();
    }
  }

  /** Takes all away, which stay LUNs; no initiator is connected. */
  void clear() throws IOException {
    all.clear();
    try (Closer each = Closer.create()) {
      units.values().forEach(unit -> each.register(unit.rest()));
      units.clear();
    }
  }
}
