package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.array.MemberState;

/**
 * A mirror leg: a member together with its role and state in one {@code MemberSet}.
 *
 * @param member the disk
 * @param role the member's position in the array (md's {@code raid_disk}), or -1 for spares and
 *     faulty members
 * @param state its state in the array
 */
public record MirrorLeg(Member member, int role, MemberState state) {

  public boolean isInSync() {
    return state instanceof MemberState.InSync;
  }

  public boolean isRecovering() {
    return state instanceof MemberState.Recovering;
  }

  public boolean isSpare() {
    return state instanceof MemberState.Spare;
  }

  public boolean isFaulty() {
    return state instanceof MemberState.Faulty;
  }

  public boolean receivesWrites() {
    return state.receives();
  }

  public MirrorLeg with(MemberState next) {
    boolean roleless = next instanceof MemberState.Spare || next instanceof MemberState.Faulty;
    return new MirrorLeg(member, roleless ? -1 : role, next);
  }
}
