package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.BadBlocks;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.Optional;

/**
 * A procedure that repairs the sectors listed in a member's bad-block log. The sectors are
 * overwritten with data from other members. The repaired sectors are then removed from the log. The
 * log update is committed as a membership change, like the addition or removal of a member. On a
 * clustered array, further writes to a repaired sector are blocked until the sector has been
 * removed from the log. If no member has valid data for a sector, the operator can name a member to
 * copy it from. If the operator names no member, a sector without valid data remains bad.
 */
public final class BadBlockRepair {
  /**
   * The maximum number of failed rewrites per member. On a failing disk, each failed rewrite takes
   * seconds, and client writes to the range wait in the meantime.
   */
  private static final int MAX_FAILURES = 8;

  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final ReadRepair repair;

  public BadBlockRepair(MemberSetManager members, MemberIoQuiesceGate gate, ReadRepair repair) {
    this.members = members;
    this.gate = gate;
    this.repair = repair;
  }

  /**
   * Repairs the bad blocks in a range. The caller must hold the range lock, and no other node may
   * write to the range.
   *
   * @param fallbackDisk the disk whose data is used where no member has valid data, or null for
   *     none
   */
  public void run(SectorRange range, String fallbackDisk) throws IOException {
    for (MirrorLeg leg : members.current().inSync()) {
      Member member = leg.member();
      BadBlockLog bad = badSectorsOf(member, BadBlockLog.of(range));
      BadBlockLog rewritten = bad.isEmpty() ? bad : rewrite(leg, bad, fallbackDisk);
      if (member.logsMissingData()) {
        member.toDeviceSectors(rewritten).ranges().forEach(member.badBlocks()::recordWrite);
        members.recordRepairedSectors();
      } else {
        members.clearBadBlocks(Map.of(member, rewritten));
      }
    }
  }

  /**
   * Rewrites the bad sectors of a member, and returns the sectors that were rewritten successfully.
   */
  private BadBlockLog rewrite(MirrorLeg leg, BadBlockLog bad, String fallbackDisk)
      throws IOException {
    BadBlockLog rewritten = BadBlockLog.EMPTY;
    int failures = 0;
    for (SectorRange range : bad.ranges()) {
      for (long at = range.start(); at < range.end() && failures < MAX_FAILURES; ) {
        long end =
            Math.min(range.end(), (at / BadBlocks.PIECE_SECTORS + 1) * BadBlocks.PIECE_SECTORS);
        var piece = new SectorRange(at, end);
        if (tryRewrite(leg, piece, fallbackDisk)) {
          rewritten = rewritten.union(BadBlockLog.of(piece));
        } else {
          failures++;
        }
        at = end;
      }
    }
    return rewritten;
  }

  private boolean tryRewrite(MirrorLeg leg, SectorRange piece, String fallbackDisk)
      throws IOException {
    ByteBuffer data = ByteBuffer.allocate((int) piece.lengthBytes());
    try {
      read(piece, data, fallbackDisk);
      data.flip();
      gate.enter();
      try {
        return members.readable(leg.member()).isPresent()
            && ParallelMemberIo.attempt(leg, _ -> rewrite(leg.member(), piece, data)).isEmpty();
      } finally {
        gate.exit();
      }
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      return false; // No member holds the data.
    }
  }

  private static BadBlockLog badSectorsOf(Member member, BadBlockLog sectors) {
    return member.logsMissingData()
        ? member.loggedSectorsIn(sectors)
        : member.badSectorsIn(sectors);
  }

  /**
   * Returns whether every sector of the given range is valid on at least one in-sync member,
   * according to the bad-block logs.
   */
  private static boolean hasValidCopy(MemberSet set, SectorRange piece) {
    BadBlockLog lost = BadBlockLog.of(piece);
    for (MirrorLeg leg : set.inSync()) {
      lost = badSectorsOf(leg.member(), lost);
    }
    return lost.isEmpty();
  }

  private void read(SectorRange piece, ByteBuffer into, String fallbackDisk) throws IOException {
    MemberSet set = members.current();
    Optional<MirrorLeg> source =
        set.inSync().stream().filter(leg -> leg.member().disk().equals(fallbackDisk)).findFirst();
    if (source.isEmpty() || hasValidCopy(set, piece)) {
      repair.readPiecewise(piece.startBytes(), into);
      return;
    }
    gate.enter();
    try {
      source.get().member().read(piece.startBytes(), into);
    } finally {
      gate.exit();
    }
  }

  private static void rewrite(Member member, SectorRange piece, ByteBuffer data)
      throws IOException {
    member.overwrite(piece.startBytes(), data.duplicate(), WriteOption.ONLY_DURABLE);
    ReadRepair.verifyWritten(member, piece, data);
  }
}
