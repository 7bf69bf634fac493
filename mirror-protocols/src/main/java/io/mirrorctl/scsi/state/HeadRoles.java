package io.mirrorctl.scsi.state;

import static com.google.common.base.Preconditions.checkArgument;

import java.util.Optional;

/**
 * What the heads of a unit have agreed on about themselves. Heads are named by the tags of their
 * {@code PortGroup}s.
 *
 * @param preferred the head that is to be the master whenever it can; empty if none was chosen
 * @param master the current master; empty if there is none
 */
public record HeadRoles(Optional<Integer> preferred, Optional<Master> master) {
  public static final HeadRoles NONE = new HeadRoles(Optional.empty(), Optional.empty());

  /**
   * The master of a unit. It is none any more once its incarnation is gone.
   *
   * @param group tag of its ports
   * @param head its incarnation, as in {@link NexusSession}
   */
  public record Master(int group, long head) {
    public Master {
      checkTag(group);
    }
  }

  public HeadRoles {
    preferred.ifPresent(HeadRoles::checkTag);
  }

  private static void checkTag(int group) {
    checkArgument(group > 0 && group <= 0xffff, "port group %s", group);
  }

  public HeadRoles preferring(int group) {
    return new HeadRoles(Optional.of(group), master);
  }

  public HeadRoles ledBy(Optional<Master> now) {
    return new HeadRoles(preferred, now);
  }
}
