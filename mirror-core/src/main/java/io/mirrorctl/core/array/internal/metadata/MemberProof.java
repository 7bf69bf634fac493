package io.mirrorctl.core.array.internal.metadata;

import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.membership.MemberChanges;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.bitmap.BitmapPage;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.BitmapHeaderRead;
import io.mirrorctl.core.format.Feature;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockRead;
import io.mirrorctl.core.format.Trace;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Optional;
import java.util.UUID;

/**
 * Judges by its superblock and bitmap whether a disk is the member that an array means. Only reads,
 * and holds no lock meanwhile.
 *
 * <p>A member in use must have the newest events, and the newest {@link Trace} of each slot: an
 * older state, put back from a snapshot, lacks writes. Of a disk that is out of use only the UUIDs
 * count, as it is filled when it comes back.
 */
public final class MemberProof {
  private final MemberChanges members;
  private final WriteIntentBitmap bitmap;
  private final int slot;
  private final boolean isShared;
  private final boolean isAlone;

  /**
   * @param bitmap of this node's slot
   * @param isShared whether other nodes may write, too
   * @param isAlone whether nobody else may
   */
  public MemberProof(
      MemberChanges members,
      WriteIntentBitmap bitmap,
      int slot,
      boolean isShared,
      boolean isAlone) {
    this.members = members;
    this.bitmap = bitmap;
    this.slot = slot;
    this.isShared = isShared;
    this.isAlone = isAlone;
  }

  /**
   * What a disk is instead of the member.
   *
   * @param contents for people
   * @param isTaken it is the member, and somebody else has the array in use
   * @param isByOthers only what other nodes have written is missing there: it may be the member
   *     while one of them is giving it up
   */
  record Stranger(String contents, boolean isTaken, boolean isByOthers) {
    private static Stranger olderState(boolean isByOthers) {
      return new Stranger(
          "an older state of itself, as if put back from a snapshot", false, isByOthers);
    }
  }

  /**
   * What a disk is instead of the member; empty if it is the member.
   *
   * @param closely whether the traces of other nodes count, too, if the array is shared
   * @throws IOException if that cannot be determined
   */
  Optional<Stranger> other(BlockDevice disk, UUID uuid, boolean closely) throws IOException {
    Optional<Stranger> first = find(disk, uuid, closely);
    return first.isEmpty() ? first : find(disk, uuid, closely); // it may just have been written
  }

  private Optional<Stranger> find(BlockDevice disk, UUID uuid, boolean closely) throws IOException {
    MemberSet set = members.current();
    UUID array = set.legs().getFirst().member().superblock().setUuid();
    Optional<Leg> used =
        set.legs().stream()
            .filter(leg -> leg.receives() && leg.member().uuid().equals(uuid))
            .findFirst();
    Optional<Superblock> known = used.map(leg -> leg.member().superblock()); // first: it may change
    SuperblockRead read;
    try {
      read = MemberMetadata.readSuperblock(disk);
      if (read instanceof SuperblockRead.Corrupt) {
        read = MemberMetadata.readSuperblock(disk); // another node may just have been writing it
      }
    } catch (DeviceException e) {
      if (e.failure() == IoFailure.MEDIUM && hasBitmapOf(array, disk, uuid, set)) {
        return Optional.empty(); // a bad sector makes no stranger of it
      }
      throw e;
    }
    Optional<Superblock> own =
        read.examinable().filter(s -> s.setUuid().equals(array) && s.deviceUuid().equals(uuid));
    if (own.isEmpty()) {
      return Optional.of(new Stranger(DiskProof.describe(read, set), false, false));
    }
    if (used.isEmpty()) {
      return Optional.empty();
    }
    if (isAlone && used.get().member().isBehind(own.get())) {
      return Optional.of(
          new Stranger("changes by somebody else, who has used the array meanwhile", true, false));
    }
    if (own.get().events() < known.get().events() || isFilledLess(own.get(), known.get())) {
      return Optional.of(Stranger.olderState(false));
    }
    return used.get().isInSync()
        ? lackingSlot(disk, own.get(), used.get().member(), closely)
            .map(lacking -> Stranger.olderState(lacking != slot))
        : Optional.empty();
  }

  private static boolean isFilledLess(Superblock found, Superblock known) {
    return found.events() == known.events() // else it may be filled anew from the beginning
        && found.has(Feature.RECOVERY_OFFSET)
        && known.has(Feature.RECOVERY_OFFSET)
        && found.recoveryOffset() < known.recoveryOffset();
  }

  /** Whether the bitmap is there that the disk has beside its superblock. */
  private static boolean hasBitmapOf(UUID array, BlockDevice disk, UUID uuid, MemberSet set)
      throws IOException {
    Optional<Superblock> own =
        set.legs().stream()
            .map(leg -> leg.member().superblock())
            .filter(superblock -> superblock.deviceUuid().equals(uuid))
            .filter(superblock -> superblock.has(Feature.BITMAP_OFFSET))
            .findFirst();
    if (own.isEmpty() || disk.blockSizes().minimum() > BitmapPage.BYTES) {
      return false;
    }
    long sector = own.get().superOffset() + own.get().bitmapOffset();
    ByteBuffer page = readPage(disk::read, sector * SectorRange.SECTOR_BYTES);
    return BitmapHeaderCodec.decode(page) instanceof BitmapHeaderRead.Valid valid
        && valid.header().uuid().equals(array);
  }

  /** The slot of a node that has left a trace on all members but not on this disk. */
  private Optional<Integer> lackingSlot(
      BlockDevice disk, Superblock found, Member member, boolean closely) throws IOException {
    BitmapGeometry geometry = bitmap.geometry();
    if (!found.has(Feature.BITMAP_OFFSET)
        || !Trace.hasRoom(geometry.chunks())
        || disk.blockSizes().minimum() > BitmapPage.BYTES) {
      return Optional.empty();
    }
    Trace left = bitmap.trace();
    // first, as what a node writes next has come to all members before
    long[] least =
        closely && isShared ? onAll(member, geometry) : new long[bitmap.header().slots()];
    least[slot] = Math.max(least[slot], left.number());
    Optional<Integer> lacking = Optional.empty();
    for (int other = 0; other < least.length && lacking.isEmpty(); other++) {
      if (least[other] > 0 && isOlder(disk, found, geometry, other, least[other], left)) {
        lacking = Optional.of(other);
      }
    }
    return lacking.filter(_ ->
        !members.isCondemned(member) // else it has missed pages, and that is known
            && bitmap.geometry().equals(geometry));
  }

  private boolean isOlder(
      BlockDevice disk, Superblock found, BitmapGeometry geometry, int of, long least, Trace left)
      throws IOException {
    Trace its;
    try {
      its = readTrace(disk::read, found, geometry, of);
    } catch (DeviceException e) {
      if (e.failure() == IoFailure.MEDIUM) {
        return false; // a bad sector makes no stranger of it
      }
      throw e;
    }
    return (its.isKnown() || (of == slot && left.isKnown())) && its.number() < least;
  }

  /**
   * For each slot the trace that all members have, by one that can be asked at once; 0 for none.
   */
  private long[] onAll(Member judged, BitmapGeometry geometry) {
    long[] least = new long[bitmap.header().slots()];
    for (Leg leg : members.readable()) {
      Member member = leg.member();
      if (member != judged
          && member.device().isAnswering()
          && member.device().blockSizes().minimum() <= BitmapPage.BYTES) {
        try {
          for (int of = 0; of < least.length; of++) {
            least[of] = readTrace(inTime(member), member.superblock(), geometry, of).before();
          }
          return least;
        } catch (IOException e) {
          Arrays.fill(least, 0); // the next member may answer
        }
      }
    }
    return least;
  }

  private interface Read {
    void run(long offset, ByteBuffer into) throws IOException;
  }

  private static Read inTime(Member member) {
    return (offset, into) -> member.device().read(offset, into, true);
  }

  private static Trace readTrace(Read read, Superblock of, BitmapGeometry geometry, int slot)
      throws IOException {
    long last =
        SlotStorage.area(of, geometry, slot + 1).pageOffsetBytes(slot, geometry.pages() - 1);
    return Trace.ofPage(readPage(read, last));
  }

  private static ByteBuffer readPage(Read read, long offset) throws IOException {
    ByteBuffer page = ByteBuffer.allocate(BitmapPage.BYTES);
    read.run(offset, page);
    return page.clear();
  }
}
