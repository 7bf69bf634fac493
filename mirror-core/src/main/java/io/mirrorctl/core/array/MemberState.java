package io.mirrorctl.core.array;

import io.mirrorctl.core.env.Api;

/** The state of a member disk within its array. */
@Api
public sealed interface MemberState {

  /**
   * A standby disk that belongs to the array but has no role and holds no data. A spare waits to
   * replace a member.
   */
  record Spare() implements MemberState {}

  /**
   * A member that is being rebuilt. The member receives every write but is not read.
   *
   * @param recoveryOffset the rebuild position that was last written to the superblock; the member
   *     has valid data below this sector
   * @param byBitmap true if the rebuild copies only the chunks that are dirty in the bitmap (a
   *     re-add); false if the rebuild copies everything from the offset onward
   * @param replacement whether the member will take over the role of another member, which stays in
   *     sync until the rebuild completes
   */
  record Recovering(long recoveryOffset, boolean byBitmap, boolean replacement)
      implements MemberState {}

  /** A member that has a complete copy of the data and is both read and written. */
  record InSync() implements MemberState {}

  /**
   * A member that is neither read nor written until it is re-added.
   *
   * @param cause a human-readable reason
   */
  record Faulty(String cause) implements MemberState {
    /** The state that a member enters when the disk that replaces it has been fully rebuilt. */
    public static final Faulty REPLACED = new Faulty("replaced");

    /**
     * The state of a member that another node has failed, for a cause that this node has not seen.
     */
    public static final Faulty BY_PEER = new Faulty("another node marked it faulty");

    /**
     * The text that a member's failure cause contains if its disk server was stopped cleanly. Nodes
     * send this text and that of {@link #REPLACED} in events, and the monitors of every release
     * derive the severity from them, so neither may be reworded.
     */
    public static final String ANNOUNCED_SHUTDOWN = "its disk server announced a shutdown";

    /** Returns whether the member left the array because of planned work instead of a fault. */
    public boolean isPlanned() {
      return equals(REPLACED) || cause.contains(ANNOUNCED_SHUTDOWN);
    }
  }

  /** Returns whether a member in this state receives every write. */
  default boolean receives() {
    return this instanceof InSync || this instanceof Recovering;
  }

  /** Returns the name of this state in reports. */
  default String word() {
    return switch (this) {
      case Spare _ -> "spare";
      case Recovering r -> r.replacement() ? "replacing" : "recovering";
      case InSync _ -> "in-sync";
      case Faulty _ -> "faulty";
    };
  }
}
