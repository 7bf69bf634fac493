package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.member.Candidate;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.metadata.Superblocks;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * A disk on its way into an array that was no member before. While it is announced to other nodes
 * it carries a superblock that lists no member, so that they recognize the disk when they see it;
 * what was there before comes back if the disk does not become a member.
 */
public final class IncomingDisk {
  private final Member member;
  private final byte[] before;

  private IncomingDisk(Member member, byte[] before) {
    this.member = member;
    this.before = before;
  }

  /** No other node has to find it. */
  static IncomingDisk hidden(Member member) {
    return new IncomingDisk(member, new byte[0]);
  }

  /**
   * Shows it to other nodes.
   *
   * @param again whether it bears an announcement that a dead node left, which is not to come back
   */
  static IncomingDisk show(Member member, boolean again) throws IOException {
    byte[] before = new byte[SuperblockCodec.BLOCK_BYTES];
    member.device().read(place(member), ByteBuffer.wrap(before));
    var announced = new IncomingDisk(member, again ? new byte[before.length] : before);
    announced.show();
    return announced;
  }

  public Member member() {
    return member;
  }

  /** Changes the number, also on the disk if it is shown there. */
  void number(int next) throws IOException {
    member.superblock(member.superblock().toBuilder().devNumber(next).build());
    if (isShown()) {
      show();
    }
  }

  /** Refuses a disk that another program has written meanwhile. */
  void check() throws IOException {
    if (isShown() && !isThere()) {
      throw ArrayException.failed(
          member + " was modified by another process while it was being announced");
    }
  }

  /** Brings back what was there, unless another program has written there since. */
  public void takeBack() throws IOException {
    if (isShown() && isThere()) {
      member.device().write(place(member), ByteBuffer.wrap(before), WriteOption.ONLY_DURABLE);
    }
  }

  private boolean isShown() {
    return before.length > 0;
  }

  private boolean isThere() throws IOException {
    Superblock own;
    try {
      own = Candidate.read(member.device()).superblock();
    } catch (ArrayException another) {
      return false;
    }
    return Superblocks.isAnnouncement(own)
        && own.setUuid().equals(member.superblock().setUuid())
        && own.deviceUuid().equals(member.uuid());
  }

  private void show() throws IOException {
    Superblocks.store(member.device(), member.superblock());
  }

  private static long place(Member member) {
    return member.superblock().superOffset() * SectorRange.SECTOR_BYTES;
  }
}
