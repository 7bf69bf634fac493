package io.mirrorctl.core.array.internal.assembly;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.ImmutableListMultimap;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.array.LateWriteImpact;
import io.mirrorctl.core.array.LateWriteRange;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.util.List;
import java.util.Set;
import java.util.UUID;

/**
 * An analyzer that determines which parts of an array's data and metadata might have been
 * overwritten by late writes. A late write is a write that completed after its node's lease had
 * expired.
 */
public final class LateWriteAnalyzer {
  private LateWriteAnalyzer() {}

  /**
   * Reads the disks before they are assembled, and reports which data and metadata the late writes
   * might have damaged.
   */
  public static LateWriteImpact analyze(
      List<LateWriteRange> lateWrites, List<? extends BlockDevice> devices, boolean takenOver)
      throws IOException {
    var data = ImmutableListMultimap.<UUID, SectorRange>builder();
    var metadata = ImmutableSet.<UUID>builder();
    Set<String> known = devices.stream().map(BlockDevice::name).collect(toImmutableSet());
    for (BlockDevice device : devices) {
      List<SectorRange> affected =
          lateWrites.stream()
              .filter(range -> range.disk().equals(device.name()) || !known.contains(range.disk()))
              .map(LateWriteRange::sectors)
              .toList();
      if (affected.isEmpty()) {
        continue;
      }
      Superblock superblock = CandidateDisk.read(device).superblock();
      for (SectorRange sectors : affected) {
        if (sectors.start() < superblock.dataOffset()
            || sectors.start() >= dataOf(superblock).end()) {
          metadata.add(superblock.deviceUuid());
        }
        SectorRange inData = sectors.intersection(dataOf(superblock));
        if (!inData.isEmpty()) {
          data.put(
              superblock.deviceUuid(),
              SectorRange.ofLength(inData.start() - superblock.dataOffset(), inData.length()));
        }
      }
    }
    return new LateWriteImpact(data.build(), metadata.build(), takenOver);
  }

  private static SectorRange dataOf(Superblock superblock) {
    return SectorRange.ofLength(superblock.dataOffset(), superblock.size());
  }
}
