package io.mirrorctl.cluster.reconcile;

/**
 * The safety checks that one start of an array may relax. A permission is never stored. Repeating a
 * forced or degraded start would be unsafe, because other nodes may since have written newer data
 * to a disk that is now missing.
 *
 * @param force whether the operator overrides the safety checks of the assembly
 */
public record StartPermission(Degraded degraded, boolean force) {
  /** The permission of an ordinary start, which needs all members. */
  public static final StartPermission NONE = new StartPermission(Degraded.REFUSED, false);

  /** The permission of an automatic degraded start. */
  public static final StartPermission IF_PROVEN = new StartPermission(Degraded.IF_PROVEN, false);

  /** Whether the array may start while members are missing. */
  public enum Degraded {
    /** All members are required. */
    REFUSED,
    /** The node or its cluster must prove that the available disks are current. */
    IF_PROVEN,
    /** An operator has accepted the risk, with {@code --run} or in the configuration file. */
    ALLOWED
  }

  /** Returns the permission that the options {@code --run} and {@code --force} give. */
  public static StartPermission of(boolean run, boolean force) {
    return new StartPermission(run ? Degraded.ALLOWED : Degraded.REFUSED, force);
  }
}
