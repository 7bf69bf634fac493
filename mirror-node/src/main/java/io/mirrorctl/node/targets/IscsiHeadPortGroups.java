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
 * The port groups of a LUN that several heads serve jointly. Each head has one port group, which
 * contains a single port.
 */
final class IscsiHeadPortGroups implements PortGroups {
  private final UUID array;
  private final IscsiTargetMultipathMode mode;
  private final int localGroup;
  private final Supplier<IscsiHeadsSnapshot> heads;
  private final @Nullable ScsiCommandForwarder proxy;
  private final @Nullable ScsiCommandForwarder peerForwarder;
  private volatile CachedGroups cached =
      new CachedGroups(IscsiHeadsSnapshot.NONE, LunMasterAssignment.NONE, false, false, List.of());

  /**
   * The cached port groups and the inputs from which they were derived. The cache exists because
   * every SCSI command needs the port groups.
   */
  private record CachedGroups(
      IscsiHeadsSnapshot heads,
      LunMasterAssignment assignment,
      boolean linked,
      boolean isMaster,
      List<PortGroup> groups) {}

  /**
   * Creates the port groups of one LUN.
   *
   * @param localGroup the tag of this head's group
   * @param heads supplies the current heads, and returns the same object as long as nothing has
   *     changed
   * @param link the connection for forwarding commands to another head, if the multipath mode needs
   *     one
   */
  IscsiHeadPortGroups(
      UUID array,
      IscsiTargetMultipathMode mode,
      int localGroup,
      Supplier<IscsiHeadsSnapshot> heads,
      ScsiCommandForwarder link) {
    this.array = array;
    this.mode = mode;
    this.localGroup = localGroup;
    this.heads = heads;
    this.proxy = mode == IscsiTargetMultipathMode.PROXY ? link : null;
    this.peerForwarder = mode.needsWriteOrdering() ? link : null;
  }

  @Override
  public List<PortGroup> groupsFor(LunRecord record) {
    return currentGroups(record).groups;
  }

  private CachedGroups currentGroups(LunRecord record) {
    IscsiHeadsSnapshot snapshot = heads.get();
    LunMasterAssignment assignment = record.roles();
    boolean linked = proxy == null || proxy.isReachable() || !snapshot.isLinked(localGroup);
    CachedGroups last = cached;
    if (last.heads.equals(snapshot)
        && last.assignment.equals(assignment)
        && last.linked == linked) {
      return last;
    }
    List<PortGroup> groups =
        snapshot.all().values().stream()
            .map(head -> group(head, snapshot, assignment, linked))
            .toList();
    List<PortGroup> same = groups.equals(last.groups) ? last.groups : groups;
    boolean isMaster =
        snapshot
            .master(assignment, array)
            .filter(head -> head.entry().group() == localGroup)
            .isPresent();
    var next = new CachedGroups(snapshot, assignment, linked, isMaster, same);
    cached = next;
    return next;
  }

  private PortGroup group(
      IscsiHeadsSnapshot.Head head,
      IscsiHeadsSnapshot snapshot,
      LunMasterAssignment assignment,
      boolean linked) {
    int tag = head.entry().group();
    boolean isMaster = snapshot.master(assignment, array).filter(head::equals).isPresent();
    AccessState state =
        isMaster
            ? AccessState.OPTIMIZED
            : canServe(head, snapshot, assignment, linked)
                ? mode.nonMasterState()
                : AccessState.UNAVAILABLE;
    // Report a head as preferred only while it is the master. Otherwise initiators would move to
    // the preferred head and undo the choice of another master.
    boolean isPreferred = isMaster && assignment.preferred().filter(one -> one == tag).isPresent();
    return new PortGroup(tag, state, isPreferred, List.of(tag));
  }

  /**
   * Returns whether a head other than the master can serve the LUN in the target's multipath mode.
   *
   * @param linked whether the interlink is up; a head outside the linked pair cannot know the
   *     interlink's state, and assumes that the interlink is up
   */
  private boolean canServe(
      IscsiHeadsSnapshot.Head head,
      IscsiHeadsSnapshot snapshot,
      LunMasterAssignment assignment,
      boolean linked) {
    if (mode != IscsiTargetMultipathMode.PROXY) {
      return head.runsArray(array);
    }
    Optional<IscsiHeadsSnapshot.Head> master = snapshot.master(assignment, array);
    return linked
        && snapshot.isLinked(head.entry().group())
        && (master.isEmpty() || snapshot.isLinked(master.get().entry().group()))
        && snapshot.anyHeadRuns(
            array); // In proxy mode, the head does not need to have the array itself.
  }

  @Override
  public @Nullable LunMasterCommandForwarder masterForwarder() {
    return proxy;
  }

  @Override
  public @Nullable LunMasterCommandForwarder peerForwarder() {
    return peerForwarder;
  }

  @Override
  public boolean isMaster(LunRecord record) {
    return currentGroups(record).isMaster;
  }

  @Override
  public Optional<LunRecord> withMaster(LunRecord record, int group) {
    return heads
        .get()
        .eligible(group, array)
        .map(head -> record.with(record.roles().withMaster(Optional.of(head.asMaster()))));
  }
}
