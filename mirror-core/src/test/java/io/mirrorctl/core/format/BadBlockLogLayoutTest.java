package io.mirrorctl.core.format;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.MemberLayout.Outcome;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvFileSource;

class BadBlockLogLayoutTest {
  private static Superblock member(long dataOffset, int bblogOffset) {
    return Superblock.builder()
        .with(SuperblockFeature.CLUSTERED)
        .superOffset(Superblock.SUPER_OFFSET)
        .dataOffset(dataOffset)
        .bblogOffset(bblogOffset)
        .bblogSize(8)
        .build();
  }

  @Test
  void bothLogsAreStoredBetweenBitmapAndClaimsAndIdentifiedFromTheSuperblock() {
    for (long mebibytes = 4; mebibytes < 1L << 24; mebibytes = mebibytes * 3 / 2) {
      for (int nodes = 2; nodes <= 256; nodes = nodes * 3 / 2 + 1) {
        Outcome plain = MemberLayout.plan(mebibytes << 11, 0, BitmapKind.CLUSTERED, nodes, 0);
        if (plain instanceof Outcome.Fits(MemberLayout without)
            && without.withBadBlockLog() instanceof Outcome.Fits(MemberLayout layout)) {
          int offset = layout.bblogOffset();
          for (int each : new int[] {offset, BadBlockLogLayout.alternateOffset(offset)}) {
            var logRange = SectorRange.ofLength(Superblock.SUPER_OFFSET + each, 8);
            assertThat(logRange.start())
                .as("%s", layout)
                .isGreaterThanOrEqualTo(layout.bitmapArea().orElseThrow().range().end());
            assertThat(logRange.end())
                .as("%s", layout)
                .isLessThanOrEqualTo(layout.claimArea().orElseThrow().startSector());
            assertThat(BadBlockLogLayout.hasClusteredLog(member(layout.dataOffset(), each)))
                .as("%s", layout)
                .isTrue();
            assertThat(BadBlockLogLayout.alternateOffset(BadBlockLogLayout.alternateOffset(each)))
                .isEqualTo(each);
          }
        }
      }
    }
  }

  @Test
  void aTemporaryLogOverlapsNothingAndIsIdentifiedFromTheSuperblock() {
    for (long mebibytes = 4; mebibytes < 1L << 24; mebibytes = mebibytes * 3 / 2) {
      for (int nodes = 2; nodes <= 256; nodes++) {
        if (MemberLayout.plan(mebibytes << 11, 0, BitmapKind.CLUSTERED, nodes, 0)
            instanceof Outcome.Fits(MemberLayout layout)) {
          checkTemporary(layout);
        }
      }
    }
  }

  private static void checkTemporary(MemberLayout layout) {
    BitmapArea bitmap = layout.bitmapArea().orElseThrow();
    Superblock usual =
        member(
            layout.dataOffset(),
            (int) BadBlockLogLayout.firstOffset(layout.dataOffset(), layout.slots()));
    assertThat(BadBlockLogLayout.isTemporary(usual, layout.slots())).isFalse();
    Superblock without = member(layout.dataOffset(), 0).toBuilder().bblogSize(0).build();
    Optional<Superblock> with = BadBlockLogLayout.withTemporaryLog(without, bitmap);
    assertThat(with.isPresent() || layout.slots() > 32).as("%s", layout).isTrue();
    if (with.isPresent()) {
      int offset = with.get().bblogOffset();
      for (int each : new int[] {offset, BadBlockLogLayout.alternateOffset(offset)}) {
        Superblock member = member(layout.dataOffset(), each);
        assertThat(BadBlockLogLayout.isTemporary(member, layout.slots())).isTrue();
        assertThat(OwnershipClaimArea.badBlockLogRange(member).overlaps(bitmap.range())).isFalse();
        assertThat(OwnershipClaimArea.of(member, bitmap)).isEqualTo(layout.claimArea());
        List<SectorRange> used = List.of(bitmap.range(), layout.claimArea().orElseThrow().range());
        assertThat(ArrayNoteArea.of(member, used)).isEqualTo(ArrayNoteArea.of(without, used));
      }
    }
  }

  /** This applies to disks that mdadm adds to a clustered array. */
  @ParameterizedTest
  @CsvFileSource(resources = "/golden/mdadm-layouts.csv", numLinesToSkip = 2)
  void mdadmNeverPlacesALogAtTheseOffsets(
      long deviceSectors,
      long dataOffset,
      long chunkBytes,
      int offsetAfterBitmap,
      int offsetWithoutBitmap) {
    assertThat(BadBlockLogLayout.hasClusteredLog(member(dataOffset, offsetAfterBitmap))).isFalse();
    assertThat(BadBlockLogLayout.hasClusteredLog(member(dataOffset, offsetWithoutBitmap)))
        .isFalse();
  }
}
