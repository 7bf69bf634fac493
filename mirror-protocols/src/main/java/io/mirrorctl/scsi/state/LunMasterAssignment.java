package io.mirrorctl.scsi.state;

import static com.google.common.base.Preconditions.checkArgument;

import java.util.Optional;

/**
 * The current master and the preferred master of a logical unit, as agreed by all heads. Heads are
 * identified by the tags of their {@code PortGroup}s.
 *
 * @param preferred the head that should be the master whenever possible; empty if none was chosen
 * @param master the current master; empty if there is none
 */
public record LunMasterAssignment(Optional<Integer> preferred, Optional<Master> master) {
  public static final LunMasterAssignment NONE =
      new LunMasterAssignment(Optional.empty(), Optional.empty());

  /**
   * The head that is the master of a unit. It loses that role when it leaves the cluster, halts or
   * dies.
   *
   * @param group the tag of the master's port group
   * @param head the master's incarnation, as in {@link NexusSession}
   */
  public record Master(int group, long head) {
    public Master {
      checkTag(group);
    }
  }

  public LunMasterAssignment {
    preferred.ifPresent(LunMasterAssignment::checkTag);
  }

  private static void checkTag(int group) {
    checkArgument(group > 0 && group <= 0xffff, "port group %s", group);
  }

  public LunMasterAssignment withPreferred(int group) {
    return new LunMasterAssignment(Optional.of(group), master);
  }

  public LunMasterAssignment withMaster(Optional<Master> newMaster) {
    return new LunMasterAssignment(preferred, newMaster);
  }
}
