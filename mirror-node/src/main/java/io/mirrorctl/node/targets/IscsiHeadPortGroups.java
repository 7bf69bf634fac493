package io.mirrorctl.node.targets;

import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.scsi.LunMasterCommandForwarder;
import io.mirrorctl.scsi.PortGroups;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.PortGroup;
import io.mirrorctl.scsi.state.LunMasterAssignment;
import io.mirrorctl.scsi.state.LunRecord;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * The port groups of a LUN that several heads serve jointly. Each head has one group with one port.
 */
final class IscsiHeadPortGroups implements PortGroups {
  private final UUID array;
  private final IscsiTargetMultipathMode mode;
  private final int own;
  private final Supplier<IscsiHeadsSnapshot> heads;
  private final @Nullable ScsiCommandForwarder proxy;
  private final @Nullable ScsiCommandForwarder neighbour;
  private volatile CachedGroups known =
      new CachedGroups(IscsiHeadsSnapshot.NONE, LunMasterAssignment.NONE, false, false, List.of());

  /**
   * The cached port groups and the inputs from which they were derived. The cache exists because
   * every SCSI command needs the port groups.
   */
  private record CachedGroups(
      IscsiHeadsSnapshot heads,
      LunMasterAssignment roles,
      boolean linked,
      boolean isMaster,
      List<PortGroup> groups) {}

  /**
   * Creates the port groups of one LUN.
   *
   * @param own the tag of this head's group
   * @param heads supplies the current heads, and returns the same object as long as nothing has
   *     changed
   * @param link the connection for forwarding commands to another head, if the multipath mode needs
   *     one
   */
  IscsiHeadPortGroups(
      UUID array,
      IscsiTargetMultipathMode mode,
      int own,
      Supplier<IscsiHeadsSnapshot> heads,
      ScsiCommandForwarder link) {
    this.array = array;
    this.mode = mode;
    this.own = own;
    this.heads = heads;
    this.proxy = mode == IscsiTargetMultipathMode.PROXY ? link : null;
    this.neighbour = mode.needsWriteOrdering() ? link : null;
  }

  @Override
  public List<PortGroup> by(LunRecord record) {
    return known(record).groups;
  }

  private CachedGroups known(LunRecord record) {
    IscsiHeadsSnapshot now = heads.get();
    LunMasterAssignment roles = record.roles();
    boolean linked = proxy == null || proxy.isReachable() || !now.isLinked(own);
    CachedGroups last = known;
    if (last.heads.equals(now) && last.roles.equals(roles) && last.linked == linked) {
      return last;
    }
    List<PortGroup> groups =
        now.all().values().stream().map(head -> group(head, now, roles, linked)).toList();
    List<PortGroup> same = groups.equals(last.groups) ? last.groups : groups;
    boolean isMaster =
        now.master(roles, array).filter(head -> head.entry().group() == own).isPresent();
    var next = new CachedGroups(now, roles, linked, isMaster, same);
    known = next;
    return next;
  }

  private PortGroup group(
      IscsiHeadsSnapshot.Head head,
      IscsiHeadsSnapshot now,
      LunMasterAssignment roles,
      boolean linked) {
    int tag = head.entry().group();
    boolean isMaster = now.master(roles, array).filter(head::equals).isPresent();
    AccessState state =
        isMaster
            ? AccessState.OPTIMIZED
            : serves(head, now, roles, linked) ? mode.others() : AccessState.UNAVAILABLE;
    // Report a head as preferred only while it is the master. Otherwise initiators would move to
    // the preferred head and undo the choice of another master.
    boolean isPreferred = isMaster && roles.preferred().filter(one -> one == tag).isPresent();
    return new PortGroup(tag, state, isPreferred, List.of(tag));
  }

  /**
   * Returns whether a head other than the master can serve the LUN in the target's multipath mode.
   *
   * @param linked whether the interlink is up; a head that is not part of the interlink cannot know
   *     its state, and assumes that it is up
   */
  private boolean serves(
      IscsiHeadsSnapshot.Head head,
      IscsiHeadsSnapshot now,
      LunMasterAssignment roles,
      boolean linked) {
    if (mode != IscsiTargetMultipathMode.PROXY) {
      return head.has(array);
    }
    Optional<IscsiHeadsSnapshot.Head> master = now.master(roles, array);
    return linked
        && now.isLinked(head.entry().group())
        && (master.isEmpty() || now.isLinked(master.get().entry().group()))
        && now.haveAny(array); // In proxy mode, the head does not need to have the array itself.
  }

  @Override
  public @Nullable LunMasterCommandForwarder proxy() {
    return proxy;
  }

  @Override
  public @Nullable LunMasterCommandForwarder neighbour() {
    return neighbour;
  }

  @Override
  public boolean isMaster(LunRecord record) {
    return known(record).isMaster;
  }

  @Override
  public Optional<LunRecord> master(LunRecord record, int group) {
    return heads
        .get()
        .eligible(group, array)
        .map(head -> record.with(record.roles().withMaster(Optional.of(head.asMaster()))));
  }
}
