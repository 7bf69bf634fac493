package io.mirrorctl.ha.link;

import static java.util.Comparator.comparing;
import static java.util.Comparator.comparingInt;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.UUID;

/**
 * The settings that must be the same on both heads. Two heads do not connect if any of these
 * settings differ.
 *
 * @param ensemble the cluster to which both heads belong
 * @param targets the names of the targets that both heads serve
 * @param mode the mode in which the two heads serve a unit
 * @param transfer whether commands and their data are forwarded over the interlink
 * @param sessionTimeout the time after which a silent node is considered dead
 * @param ioMargin the additional time that is allowed for I/O in flight
 */
public record InterlinkCompatibilitySettings(
    UUID ensemble,
    ImmutableSortedSet<String> targets,
    String mode,
    String transfer,
    Duration sessionTimeout,
    Duration ioMargin,
    ImmutableList<Unit> units,
    ImmutableList<Port> ports) {

  /**
   * A logical unit as initiators see it.
   *
   * @param identity the unit's NAA designator
   * @param flags the unit's flags in a fixed order, such as {@code thin removable}
   */
  public record Unit(
      String target,
      int lun,
      long identity,
      long sizeBytes,
      int blockBytes,
      int physicalBlockBytes,
      String flags) {}

  /**
   * An address at which initiators reach one of the heads.
   *
   * @param tag the tag of the portal group
   * @param address the host and port
   */
  public record Port(int tag, String address) {}

  /** Returns the settings by name, in the order in which they are compared. */
  Map<String, String> fields() {
    var fields = new LinkedHashMap<String, String>();
    fields.put("ensemble", ensemble.toString());
    fields.put("targets", String.join(" ", targets));
    fields.put("mode", mode);
    fields.put("transfer", transfer);
    fields.put("session-timeout", sessionTimeout.toMillis() + " ms");
    fields.put("io-margin", ioMargin.toMillis() + " ms");
    fields.put(
        "buffers",
        "%d of %d bytes"
            .formatted(InterlinkSession.MAX_BUFFERS, InterlinkSession.MAX_BUFFER_BYTES));
    units.stream()
        .sorted(comparing(Unit::target).thenComparingInt(Unit::lun))
        .forEach(unit -> fields.put("lun %d of %s".formatted(unit.lun, unit.target), text(unit)));
    ports.stream()
        .sorted(comparingInt(Port::tag).thenComparing(Port::address))
        .forEach(port -> fields.merge("port " + port.tag, port.address, (a, b) -> a + " " + b));
    return fields;
  }

  private static String text(Unit unit) {
    return "%016x, %d bytes, blocks of %d on %d, %s"
        .formatted(
            unit.identity,
            unit.sizeBytes,
            unit.blockBytes,
            unit.physicalBlockBytes,
            unit.flags.isEmpty() ? "no flags" : unit.flags);
  }
}
