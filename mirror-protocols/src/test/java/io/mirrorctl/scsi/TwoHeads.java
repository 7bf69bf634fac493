package io.mirrorctl.scsi;

import static com.google.common.collect.ImmutableList.toImmutableList;

import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.PortGroup;
import io.mirrorctl.scsi.state.LunMasterAssignment;
import io.mirrorctl.scsi.state.LunRecord;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * A test double for the two heads of a unit, with ports 1 and 2. The master's state is optimized,
 * and the test chooses the other head's state.
 */
public class TwoHeads implements PortGroups {
  private final AccessState nonMasterState;
  private final int localHead;
  private final Map<Integer, AccessState> forced = new HashMap<>();
  private List<PortGroup> only = List.of();
  private List<PortGroup> last = List.of();

  /**
   * Creates the two heads.
   *
   * @param nonMasterState the access state of the head that is not the master
   */
  public TwoHeads(AccessState nonMasterState) {
    this(nonMasterState, 1);
  }

  /**
   * Creates the two heads as seen from one of them.
   *
   * @param localHead the number of the local head
   */
  public TwoHeads(AccessState nonMasterState, int localHead) {
    this.nonMasterState = nonMasterState;
    this.localHead = localHead;
  }

  /** Forces an access state on a head, regardless of the record. */
  public synchronized void force(int group, AccessState state) {
    forced.put(group, state);
  }

  /** Removes the forced access state of a head. */
  public synchronized void free(int group) {
    forced.remove(group);
  }

  /**
   * Limits the known groups to the given groups. Without arguments, both groups are known again.
   */
  synchronized void only(PortGroup... groups) {
    only = List.of(groups);
  }

  private static int masterOf(LunRecord record) {
    return record.roles().master().map(LunMasterAssignment.Master::group).orElse(1);
  }

  @Override
  public synchronized List<PortGroup> groupsFor(LunRecord record) {
    List<PortGroup> now =
        only.isEmpty()
            ? Stream.of(1, 2).map(group -> group(group, record)).collect(toImmutableList())
            : only;
    if (!now.equals(last)) {
      last = now;
    }
    return last;
  }

  private PortGroup group(int group, LunRecord record) {
    AccessState state = group == masterOf(record) ? AccessState.OPTIMIZED : nonMasterState;
    return new PortGroup(
        group,
        forced.getOrDefault(group, state),
        record.roles().preferred().filter(one -> one == group).isPresent(),
        List.of(group));
  }

  @Override
  public boolean isMaster(LunRecord record) {
    return masterOf(record) == localHead;
  }

  @Override
  public synchronized Optional<LunRecord> withMaster(LunRecord record, int group) {
    return forced.containsKey(group)
        ? Optional.empty()
        : Optional.of(
            record.with(
                new LunMasterAssignment(
                    Optional.of(group), Optional.of(new LunMasterAssignment.Master(group, 7)))));
  }
}
