package io.mirrorctl.scsi;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.PortGroup;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/**
 * The REPORT and SET TARGET PORT GROUPS commands. These commands report the heads through which a
 * unit is accessed, and let initiators choose the unit's master.
 */
final class TargetPortGroupCommands {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          ScsiCommandDefinition.of(
                  "REPORT TARGET PORT GROUPS",
                  "a3/ea 00000000 ffffffff 00 00",
                  CommandAccessType.NONE,
                  TargetPortGroupCommands::report)
              .multiHeadOnly()
              .acceptedIn(AccessState.TRANSITIONING),
          ScsiCommandDefinition.of(
                  "SET TARGET PORT GROUPS",
                  "a4/0a 00000000 ffffffff 00 00",
                  CommandAccessType.WRITE_SETTINGS,
                  TargetPortGroupCommands::set)
              .multiHeadOnly()
              .acceptedIn(AccessState.UNAVAILABLE)
              .withDataOut(TargetPortGroupCommands::listLength));

  private static final int EXTENDED = 1;

  /**
   * The implicit transition time in seconds. This is the longest time that initiators need to wait
   * for a new master head.
   */
  private static final int TRANSITION_TIME = 60;

  private static final int PREFERRED = 0x80;

  /**
   * The mask of the supported ALUA states, which are all states except "logical block dependent"
   * and "offline".
   */
  private static final int SUPPORTED_STATES = 0x8f;

  private static final int LENGTH_OFFSET = 6;
  private static final int DESCRIPTOR_BYTES = 4;
  private static final int MAX_DESCRIPTORS = 256;

  /** The sense data for "hardware error: SET TARGET PORT GROUPS command failed". */
  private static final Sense FAILED = new Sense(0x4, 0x670a);

  private TargetPortGroupCommands() {}

  private static ScsiResult report(ScsiTask task) throws CheckCondition {
    int format = task.cdb().u8(1) >> 5;
    if (format > EXTENDED) {
      throw new CheckCondition(Sense.invalidCdbField(1, 7));
    }
    List<PortGroup> groups = task.unit().groups().groupsFor(task.unit().state().record());
    int bytes = groups.stream().mapToInt(group -> 8 + 4 * group.ports().size()).sum();
    ByteBuffer data = ByteBuffer.allocate(8 + bytes);
    if (format == EXTENDED) {
      data.putInt(4 + bytes).putInt(EXTENDED << 28 | TRANSITION_TIME << 16);
    } else {
      data.putInt(bytes);
    }
    for (PortGroup group : groups) {
      data.put((byte) (group.state().code() | (group.preferred() ? PREFERRED : 0)));
      data.put((byte) SUPPORTED_STATES).putShort((short) group.tag());
      data.putShort((short) 0).put((byte) 0).put((byte) group.ports().size());
      group.ports().forEach(data::putInt);
    }
    return ScsiResult.of(data.flip(), task.cdb().u32(6));
  }

  private static long listLength(ScsiTask task) throws CheckCondition {
    long length = task.cdb().u32(LENGTH_OFFSET);
    if (length % DESCRIPTOR_BYTES != 0
        || length > DESCRIPTOR_BYTES + MAX_DESCRIPTORS * DESCRIPTOR_BYTES) {
      throw new CheckCondition(Sense.invalidCdbField(LENGTH_OFFSET));
    }
    return length;
  }

  /** The state that an initiator requests for a group. */
  private record RequestedState(int tag, AccessState state) {
    boolean isSatisfiedBy(List<PortGroup> groups) {
      return groups.stream().anyMatch(group -> group.tag() == tag && group.state() == state);
    }
  }

  private static ScsiResult set(ScsiTask task) throws ScsiStatusException {
    List<RequestedState> requested = read(task);
    if (!requested.isEmpty()) {
      task.changeRecord(Cause.ROLES, record -> chooseMaster(record, requested, task));
    }
    return ScsiResult.GOOD;
  }

  private static List<RequestedState> read(ScsiTask task) throws CheckCondition {
    ByteBuffer list = task.parameters();
    List<PortGroup> groups = task.unit().groups().groupsFor(task.unit().state().record());
    List<RequestedState> requested = new ArrayList<>();
    for (int at = DESCRIPTOR_BYTES; at < list.limit(); at += DESCRIPTOR_BYTES) {
      AccessState state = state(list, at);
      int tag = Short.toUnsignedInt(list.getShort(at + 2));
      if (groups.stream().noneMatch(group -> group.tag() == tag)) {
        throw new CheckCondition(Sense.invalidParameterField(at + 2));
      }
      requested.add(new RequestedState(tag, state));
    }
    return requested;
  }

  private static AccessState state(ByteBuffer list, int at) throws CheckCondition {
    int code = list.get(at) & 0xf;
    return Arrays.stream(AccessState.values())
        .filter(state -> state.code() == code && state != AccessState.TRANSITIONING)
        .findFirst()
        .orElseThrow(() -> new CheckCondition(Sense.invalidParameterField(at)));
  }

  /**
   * Chooses a master so that every port group gets its requested state, and returns the updated LUN
   * record.
   */
  private static LunRecord chooseMaster(
      LunRecord record, List<RequestedState> requested, ScsiTask task) throws ScsiStatusException {
    PortGroups groups = task.unit().groups();
    boolean headUnavailable = false;
    for (PortGroup group : candidates(groups.groupsFor(record), requested)) {
      Optional<LunRecord> next = groups.withMaster(record, group.tag());
      List<PortGroup> resulting = next.map(groups::groupsFor).orElse(List.of());
      if (requested.stream().allMatch(one -> one.isSatisfiedBy(resulting))) {
        boolean mustWait =
            !next.get().equals(record)
                && task.unit().masterChoice().blocks(task.nexus().initiator());
        if (mustWait && !alreadyActive(groups.groupsFor(record), requested)) {
          throw new ScsiStatusException(ScsiStatus.BUSY);
        }
        return mustWait ? record : next.get();
      }
      headUnavailable |= next.isEmpty() && isRequestedOptimized(group, requested);
    }
    throw new CheckCondition(
        headUnavailable ? FAILED : Sense.invalidParameterField(DESCRIPTOR_BYTES));
  }

  /**
   * Returns whether every port group that the initiator asks to make optimized is already active.
   * If so, SET TARGET PORT GROUPS succeeds even when the master cannot change yet. Returning BUSY
   * would stall the initiator's host, because the host suspends all I/O to the disk until the
   * command completes.
   */
  private static boolean alreadyActive(List<PortGroup> now, List<RequestedState> requested) {
    return now.stream()
        .filter(group -> isRequestedOptimized(group, requested))
        .allMatch(group -> group.state().isActive());
  }

  /**
   * Returns the port groups that could become master, in order of preference. If the initiator has
   * asked to make a group optimized, that group comes first. The groups that are currently
   * optimized come next.
   */
  private static List<PortGroup> candidates(
      List<PortGroup> groups, List<RequestedState> requested) {
    return groups.stream()
        .sorted(
            Comparator.comparing((PortGroup group) -> !isRequestedOptimized(group, requested))
                .thenComparing(PortGroup::state))
        .toList();
  }

  private static boolean isRequestedOptimized(PortGroup group, List<RequestedState> requested) {
    return requested.contains(new RequestedState(group.tag(), AccessState.OPTIMIZED));
  }

  /**
   * A record of which initiator last chose the master of a unit. Once an initiator has chosen a
   * master, other initiators must wait a while before they can choose a different one. Without this
   * delay, two hosts that are connected to different heads would move the master role back and
   * forth indefinitely.
   *
   * <p>Threading: thread-safe.
   */
  static final class MasterChoice {
    private static final long HOLD_NANOS = TimeUnit.SECONDS.toNanos(30);

    private final Env env;
    private volatile @Nullable Choice last;

    private record Choice(String initiator, long timeNanos) {}

    MasterChoice(Env env) {
      this.env = env;
    }

    /**
     * Records the initiator if the given change of the LUN record is that initiator's choice of a
     * master. This method is called on every head for every change.
     */
    void onChange(LunRecord.Change change) {
      if (change.cause() == LunRecord.Cause.ROLES && change.originator().isPresent()) {
        String initiator = change.originator().get().registrant().initiator().name();
        last = new Choice(initiator, env.ticker().read());
      }
    }

    /**
     * Returns whether this initiator must wait before it changes the LUN's master, because a
     * different initiator chose the master recently.
     */
    boolean blocks(InitiatorPort initiator) {
      Choice choice = last;
      return choice != null
          && !choice.initiator.equals(initiator.name())
          && env.ticker().read() - choice.timeNanos < HOLD_NANOS;
    }
  }
}
