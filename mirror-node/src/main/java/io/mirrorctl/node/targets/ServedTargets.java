package io.mirrorctl.node.targets;

import com.google.common.io.Closer;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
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
 * Targets that this node shows to initiators, with their units.
 *
 * <p>Threading: one thread at a time changes them, any reads.
 */
final class ServedTargets {
  private final UnitSource source;
  private final @Nullable BooleanSupplier mayAnswer;
  private final Env env;
  private final ConcurrentSkipListMap<String, ServedTarget> all = new ConcurrentSkipListMap<>();
  private final Map<UUID, UnitSource.Unit> units = new ConcurrentHashMap<>();
  private volatile Optional<Place> place = Optional.empty();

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
  ServedTargets(UnitSource source, @Nullable BooleanSupplier mayAnswer, Env env) {
    this.source = source;
    this.mayAnswer = mayAnswer;
    this.env = env;
  }

  boolean mayAnswer() {
    return mayAnswer == null || mayAnswer.getAsBoolean();
  }

  /** Initiators can log in there from now on; nowhere if empty. */
  void showAt(Optional<Place> now) {
    place = now;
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

  /** Adds a target with its LUNs. */
  void add(TargetRecord record) throws IOException {
    var target = new ServedTarget(record, source.target(record.name()), mayAnswer, env);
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
    units.put(MdUuid.parse(lun.uuid()), unit);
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
    UnitSource.Unit unit = units.remove(MdUuid.parse(lun.uuid()));
    if (unit != null) {
      unit.rest().close();
    }
  }

  /** The unit of the array that this node knows by a name. */
  Optional<Map.Entry<UUID, UnitSource.Unit>> unit(String array) {
    return units.entrySet().stream()
        .filter(one -> one.getValue().medium().name().equals(array))
        .findFirst();
  }

  /** The units by their arrays. */
  Map<UUID, UnitSource.Unit> units() {
    return units;
  }

  /** Ends all sessions, without waiting for what they do. */
  void disconnect() {
    all.values().forEach(ServedTarget::disconnect);
  }

  /** Waits until no initiator is connected, as by {@link #disconnect}. */
  void awaitNobody() throws IOException {
    for (ServedTarget target : all.values()) {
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
