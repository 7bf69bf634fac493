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
 * What both heads must have in common. Heads that differ in any of it are not connected.
 *
 * @param ensemble the cluster that both belong to
 * @param targets names of those that both serve
 * @param mode what the two heads do with a unit
 * @param transfer whether commands and their data go over the interlink
 * @param sessionTimeout after which a silent node counts as dead
 * @param ioMargin that is added for I/O under way
 */
public record LinkTerms(
    UUID ensemble,
    ImmutableSortedSet<String> targets,
    String mode,
    String transfer,
    Duration sessionTimeout,
    Duration ioMargin,
    ImmutableList<Unit> units,
    ImmutableList<Port> ports) {

  /**
   * A unit as initiators see it.
   *
   * @param identity its NAA designator
   * @param flags such as {@code thin removable}, in one order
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
   * Where initiators find one of the heads.
   *
   * @param tag of its portal group
   * @param address host and port
   */
  public record Port(int tag, String address) {}

  /** Each by its name, in the order in which they are compared. */
  Map<String, String> fields() {
    var fields = new LinkedHashMap<String, String>();
    fields.put("ensemble", ensemble.toString());
    fields.put("targets", String.join(" ", targets));
    fields.put("mode", mode);
    fields.put("transfer", transfer);
    fields.put("session-timeout", sessionTimeout.toMillis() + " ms");
    fields.put("io-margin", ioMargin.toMillis() + " ms");
    fields.put(
        "buffers", "%d of %d bytes".formatted(LinkSession.BUFFERS, LinkSession.BUFFER_BYTES));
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
