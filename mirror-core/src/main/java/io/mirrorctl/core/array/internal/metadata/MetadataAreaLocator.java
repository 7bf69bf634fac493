package io.mirrorctl.core.array.internal.metadata;

import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.DamageRecordArea;
import io.mirrorctl.core.format.OwnershipClaimArea;
import io.mirrorctl.core.format.Superblock;
import java.util.List;
import java.util.Optional;

/** Locates the bitmap, the ownership record and the damage record on a member. */
public final class MetadataAreaLocator {
  private final BitmapKind kind;
  private final WriteIntentBitmap bitmap;

  public MetadataAreaLocator(BitmapKind kind, WriteIntentBitmap bitmap) {
    this.kind = kind;
    this.bitmap = bitmap;
  }

  /** Returns the location of the bitmap's slots, at their current size. */
  public BitmapArea slotArea(Superblock superblock) {
    return BitmapSlotStorage.area(superblock, bitmap.geometry(), bitmap.header().slots());
  }

  /**
   * Returns the location of a member's ownership record, or empty if the member has no room for a
   * record.
   */
  public Optional<OwnershipClaimArea> claimArea(Member member) {
    Superblock superblock = member.superblock();
    return OwnershipClaimArea.supportsDevice(member.device())
        ? OwnershipClaimArea.of(superblock, slotArea(superblock))
        : Optional.empty();
  }

  /**
   * Returns the sectors of a member's bitmap and ownership records. The caller must have entered
   * the {@code MemberIoQuiesceGate}; otherwise the bitmap could be resized concurrently.
   */
  public List<SectorRange> slotSectors(Superblock superblock) {
    if (kind == BitmapKind.NONE) {
      return List.of();
    }
    BitmapArea slots = slotArea(superblock);
    return OwnershipClaimArea.of(superblock, slots)
        .map(claims -> List.of(slots.range(), claims.range()))
        .orElse(List.of(slots.range()));
  }

  /**
   * Returns the location of a member's damage record, or empty if the member has no room for a
   * record.
   */
  public Optional<DamageRecordArea> damageArea(Member member) {
    Superblock superblock = member.superblock();
    return OwnershipClaimArea.supportsDevice(member.device())
        ? DamageRecordArea.of(superblock, slotSectors(superblock))
        : Optional.empty();
  }
}
