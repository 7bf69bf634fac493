package io.mirrorctl.scsi;

import static com.google.common.collect.ImmutableList.toImmutableList;

import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.PortGroup;
import io.mirrorctl.scsi.state.HeadRoles;
import io.mirrorctl.scsi.state.LunRecord;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * Two heads of a unit, with ports 1 and 2: the master shows it optimized, the other one as the test
 * wants it.
 */
public class TwoHeads implements PortGroups {
  private final AccessState behind;
  private final int own;
  private final Map<Integer, AccessState> forced = new HashMap<>();
  private List<PortGroup> only = List.of();
  private List<PortGroup> last = List.of();

  /**
   * @param behind how the head shows the unit that is not the master
   */
  public TwoHeads(AccessState behind) {
    this(behind, 1);
  }

  /**
   * @param own which head this is
   */
  public TwoHeads(AccessState behind, int own) {
    this.behind = behind;
    this.own = own;
  }

  /** Something keeps a head from what the record says. */
  public synchronized void force(int group, AccessState state) {
    forced.put(group, state);
  }

  /** It does not any more. */
  public synchronized void free(int group) {
    forced.remove(group);
  }

  /** Only these groups are known; both again if there are none. */
  synchronized void only(PortGroup... groups) {
    only = List.of(groups);
  }

  private static int masterOf(LunRecord record) {
    return record.roles().master().map(HeadRoles.Master::group).orElse(1);
  }

  @Override
  public synchronized List<PortGroup> by(LunRecord record) {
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
    AccessState state = group == masterOf(record) ? AccessState.OPTIMIZED : behind;
    return new PortGroup(
        group,
        forced.getOrDefault(group, state),
        record.roles().preferred().filter(one -> one == group).isPresent(),
        List.of(group));
  }

  @Override
  public boolean isMaster(LunRecord record) {
    return masterOf(record) == own;
  }

  @Override
  public synchronized Optional<LunRecord> master(LunRecord record, int group) {
    return forced.containsKey(group)
        ? Optional.empty()
        : Optional.of(
            record.with(
                new HeadRoles(Optional.of(group), Optional.of(new HeadRoles.Master(group, 7)))));
  }
}
