package io.mirrorctl.node.targets;

import io.mirrorctl.ha.link.InterlinkConnectionManager.InterlinkStatus;
import io.mirrorctl.node.answer.ReportedState.OfPeer;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.PortGroup;
import io.mirrorctl.scsi.state.LunMasterAssignment;
import io.mirrorctl.scsi.state.LunRecord;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * A builder for the status report that one head produces. The report covers all heads and the LUNs
 * that they serve jointly.
 */
final class IscsiHeadsStatusBuilder {
  private final String self;
  private final IscsiHeadsSnapshot heads;
  private final Map<Long, String> pendingDeaths;
  private final List<IscsiHeadsStatus.Lun> luns = new ArrayList<>();
  private final Set<String> modes = new HashSet<>();
  private final Set<Integer> masters = new HashSet<>();
  private final Set<Integer> preferred = new HashSet<>();

  /**
   * The access states that each head reports to initiators for the LUNs, keyed by the head's port
   * group.
   */
  private final TreeMap<Integer, Set<AccessState>> states = new TreeMap<>();

  /** Descriptions of the LUNs that fewer than two heads can serve. */
  private final List<String> redundancyProblems = new ArrayList<>();

  /**
   * Collects the status of all LUNs.
   *
   * @param pendingDeaths the incarnations whose death is not yet confirmed, with the reasons
   */
  IscsiHeadsStatusBuilder(
      String self,
      IscsiHeadsSnapshot heads,
      ServedTargets served,
      Map<Long, String> pendingDeaths) {
    this.self = self;
    this.heads = heads;
    this.pendingDeaths = pendingDeaths;
    for (ServedTarget target : served.all()) {
      target.record().mode().ifPresent(mode -> modes.add(mode.word()));
      for (TargetRecord.Lun lun : target.record().luns()) {
        LogicalUnitFactory.Unit unit = served.units().get(lun.arrayUuid());
        if (unit != null) {
          add(target.record().name(), lun, unit);
        }
      }
    }
  }

  private void add(String target, TargetRecord.Lun lun, LogicalUnitFactory.Unit unit) {
    UUID array = lun.arrayUuid();
    LunRecord record = unit.state().record();
    LunMasterAssignment roles = record.roles();
    for (PortGroup group : unit.groups().groupsFor(record)) {
      states.computeIfAbsent(group.tag(), _ -> new HashSet<>()).add(group.state());
    }
    Optional<Integer> master = heads.master(roles, array).map(head -> head.entry().group());
    master.ifPresent(masters::add);
    roles.preferred().ifPresent(preferred::add);
    String name = unit.medium().name();
    boolean isLost = unit.state().isLost();
    List<IscsiHeadsSnapshot.Head> capable =
        liveHeads().filter(head -> head.runsArray(array)).toList();
    if (isLost) {
      redundancyProblems.add(name + " is not served");
    } else if (capable.size() < 2) {
      String who =
          capable.isEmpty() ? "no node has" : "only " + capable.getFirst().entry().node() + " has";
      redundancyProblems.add("%s %s in use".formatted(who, name));
    }
    luns.add(
        new IscsiHeadsStatus.Lun(
            target,
            lun.number(),
            name,
            master.flatMap(this::name),
            roles.preferred().flatMap(this::name),
            isLost ? Optional.of(TargetStatus.lost(name)) : Optional.empty()));
  }

  List<IscsiHeadsStatus.Lun> luns() {
    return luns;
  }

  private Stream<IscsiHeadsSnapshot.Head> liveHeads() {
    return heads.all().values().stream()
        .filter(head -> head.isUp() && !pendingDeaths.containsKey(head.entry().incarnation()));
  }

  private Optional<String> reason() {
    return redundancyProblems.isEmpty()
        ? unadvertisedHeads()
        : Optional.of(String.join("; ", redundancyProblems));
  }

  /**
   * Returns a warning that names the heads without an explicit address. The other heads cannot tell
   * initiators how to reach such a head.
   */
  private Optional<String> unadvertisedHeads() {
    List<String> nodes = IscsiHeadsSnapshot.of(liveHeads().toList()).headsWithoutAddress();
    return nodes.isEmpty()
        ? Optional.empty()
        : Optional.of(
            "a host that discovers targets through one node finds one path only; start %s with an address of its own in --iscsi"
                .formatted(String.join(" and ", nodes)));
  }

  private Optional<String> name(int group) {
    return Optional.ofNullable(heads.all().get(group)).map(head -> head.entry().node());
  }

  /**
   * Returns the status.
   *
   * @param link the status of this head's interlink, if it has one
   * @param other the head at the other end of that link
   */
  IscsiHeadsStatus status(
      List<IscsiHeadsStatus.Component> components,
      Optional<InterlinkStatus> link,
      Optional<String> other) {
    boolean isAlone = liveHeads().count() < 2;
    return new IscsiHeadsStatus(
        modes.size() > 1 ? Optional.of("mixed") : modes.stream().findFirst(),
        isAlone || !redundancyProblems.isEmpty() ? "single" : "ha",
        isAlone ? Optional.empty() : reason(),
        self,
        components,
        heads.all().values().stream().map(this::status).toList(),
        luns,
        link.map(now -> status(now, other)));
  }

  private IscsiHeadsStatus.Head status(IscsiHeadsSnapshot.Head head) {
    int group = head.entry().group();
    Optional<String> waiting =
        Optional.ofNullable(pendingDeaths.get(head.entry().incarnation())).filter(_ -> head.isUp());
    Set<AccessState> accessStates =
        waiting.isPresent() && !states.isEmpty()
            ? Set.of(
                AccessState
                    // Show a dying head as unavailable, although the other heads must report its
                    // previous state to initiators until the death is confirmed.
                    .UNAVAILABLE)
            : states.getOrDefault(group, Set.of());
    return new IscsiHeadsStatus.Head(
        head.entry().node(),
        waiting.isPresent() ? "dying" : head.isUp() ? OfPeer.UP.word() : "away",
        masters.contains(group) ? "master" : "slave",
        preferred.contains(group),
        accessStates.size() > 1
            ? Optional.of("mixed")
            : accessStates.stream().map(IscsiHeadsStatusBuilder::displayName).findFirst(),
        waiting);
  }

  private static IscsiHeadsStatus.Link status(InterlinkStatus link, Optional<String> other) {
    return new IscsiHeadsStatus.Link(
        link.up() ? OfPeer.UP.word() : OfPeer.DOWN.word(), link.since(), link.lastError(), other);
  }

  private static String displayName(AccessState state) {
    return switch (state) {
      case OPTIMIZED -> "active/optimized";
      case NON_OPTIMIZED -> "active/non-optimized";
      case STANDBY -> "standby";
      case UNAVAILABLE -> "unavailable";
      case TRANSITIONING -> "transitioning";
    };
  }
}
