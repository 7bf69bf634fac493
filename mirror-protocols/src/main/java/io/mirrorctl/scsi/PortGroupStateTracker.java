package io.mirrorctl.scsi;

import static com.google.common.collect.ImmutableMap.toImmutableMap;
import static java.util.Objects.requireNonNull;

import com.google.common.collect.Sets;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.PortGroup;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.NexusSession;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;

/**
 * Tracks which ALUA state a unit has reported to its initiators for each port group. Initiators are
 * notified of every state change. A command is refused if the state of its port group does not
 * allow it.
 *
 * <p>Threading: thread-safe.
 */
final class PortGroupStateTracker {
  /**
   * The time for which commands receive BUSY before a port group starts to report the ALUA
   * transitioning state. The report is delayed because Linux marks a path as failed when the path
   * reports that state.
   */
  private static final long INITIAL_BUSY_NANOS = TimeUnit.SECONDS.toNanos(2);

  private static final Map<AccessState, Sense> SENSE_BY_STATE =
      Map.of(
          AccessState.TRANSITIONING, new Sense(0x2, 0x040a),
          AccessState.STANDBY, new Sense(0x2, 0x040b),
          AccessState.UNAVAILABLE, Sense.PORT_UNAVAILABLE);

  private final PortGroups groups;
  private final LogicalUnit unit;
  private final Env env;

  /**
   * The most recent stable state of each port group. Every state except transitioning counts as
   * stable.
   */
  private final Map<Integer, AccessState> stableStates = new TreeMap<>();

  private volatile ReportedGroups reported;

  private record ReportedGroups(List<PortGroup> groups, long sinceNanos) {}

  PortGroupStateTracker(PortGroups groups, LogicalUnit unit, LunRecord record, Env env) {
    this.groups = groups;
    this.unit = unit;
    this.env = env;
    this.reported = new ReportedGroups(groups.groupsFor(record), env.ticker().read());
    reported.groups.forEach(this::recordIfStable);
  }

  private void recordIfStable(PortGroup group) {
    if (group.state() != AccessState.TRANSITIONING) {
      stableStates.put(group.tag(), group.state());
    }
  }

  /**
   * Notifies all nexuses of any state changes.
   *
   * @param record the LUN record, which must not change during the call
   * @param originator the session whose command caused the change; this session is not notified
   */
  void reportChanges(LunRecord record, Optional<NexusSession> originator) {
    if (groups.groupsFor(record).equals(reported.groups)) { // This is usually the same list object.
      return;
    }
    synchronized (stableStates) {
      // Read the groups again, because another thread may have reported the change in the meantime.
      List<PortGroup> now = groups.groupsFor(record);
      Map<Integer, AccessState> before = states(reported.groups);
      Map<Integer, AccessState> after = states(now);
      for (int tag : Sets.union(before.keySet(), after.keySet())) {
        AccessState state = after.get(tag);
        if (state != before.get(tag)) {
          boolean reverted = state != null && state == stableStates.get(tag);
          unit.notifyAllExcept(
              originator,
              reverted ? UnitAttentions.TRANSITION_FAILED : UnitAttentions.ACCESS_CHANGED);
        }
      }
      stableStates.keySet().retainAll(after.keySet());
      now.forEach(this::recordIfStable);
      reported = new ReportedGroups(now, env.ticker().read());
    }
  }

  private static Map<Integer, AccessState> states(List<PortGroup> groups) {
    return groups.stream().collect(toImmutableMap(PortGroup::tag, PortGroup::state));
  }

  /**
   * Returns the port group that contains a port. If the LUN record has been lost, every group is in
   * the ALUA state "unavailable".
   */
  PortGroup groupOf(LunRecord record, TargetPort port) {
    PortGroup group = find(groups.groupsFor(record), port);
    return unit.state().isLost()
        ? new PortGroup(group.tag(), AccessState.UNAVAILABLE, false, group.ports())
        : group;
  }

  private static PortGroup find(List<PortGroup> groups, TargetPort port) {
    for (PortGroup group : groups) {
      if (group.ports().contains(port.group())) {
        return group;
      }
    }
    // The heads have not agreed on this port.
    return new PortGroup(port.group(), AccessState.UNAVAILABLE, false, List.of(port.group()));
  }

  /** Refuses a command that is not allowed in the current ALUA state of the given port's group. */
  void check(
      LunRecord record, ScsiCommandDefinition opcode, TargetPort port, UnitAttentions attentions)
      throws ScsiStatusException {
    AccessState state = groupOf(record, port).state();
    if (opcode.isAcceptedIn(state)) {
      return;
    }
    if (state == AccessState.TRANSITIONING && isRecentlyEntered(state, port)) {
      throw new ScsiStatusException(ScsiStatus.BUSY);
    }
    attentions.reportNext();
    throw new CheckCondition(requireNonNull(SENSE_BY_STATE.get(state)));
  }

  private boolean isRecentlyEntered(AccessState state, TargetPort port) {
    ReportedGroups last = reported;
    return find(last.groups, port).state() != state
        || env.ticker().read() - last.sinceNanos < INITIAL_BUSY_NANOS;
  }

  /**
   * Returns the sense code that explains why the given port cannot access the medium. Returns empty
   * if the port can access the medium.
   */
  Optional<Sense> unavailableSense(LunRecord record, TargetPort port) {
    return Optional.ofNullable(SENSE_BY_STATE.get(groupOf(record, port).state()));
  }
}
