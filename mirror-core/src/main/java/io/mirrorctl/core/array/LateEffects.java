package io.mirrorctl.core.array;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.ImmutableListMultimap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.util.List;
import java.util.Set;
import java.util.UUID;

/**
 * What late writes may have done to an array: to its data, or to what its members record about it.
 *
 * @param data sectors of the array in which its members may differ, by the UUID of the member that
 *     was written late
 * @param metadata whether a superblock, a bitmap or checksums may hold something older than was
 *     written last
 * @param takenOver whether another node has taken over from the one that wrote late: what is there
 *     may lie over data that was written since
 */
public record LateEffects(
    ImmutableListMultimap<UUID, SectorRange> data, boolean metadata, boolean takenOver) {

  /** Looks at the disks as they are, before they are assembled. */
  public static LateEffects of(
      List<LateRange> late, List<? extends BlockDevice> devices, boolean takenOver)
      throws IOException {
    var data = ImmutableListMultimap.<UUID, SectorRange>builder();
    boolean metadata = false;
    Set<String> known = devices.stream().map(BlockDevice::name).collect(toImmutableSet());
    for (BlockDevice device : devices) {
      List<SectorRange> there =
          late.stream()
              .filter(range -> range.disk().equals(device.name()) || !known.contains(range.disk()))
              .map(LateRange::sectors)
              .toList();
      if (there.isEmpty()) {
        continue;
      }
      Superblock own = Candidate.read(device).superblock();
      for (SectorRange sectors : there) {
        metadata |= sectors.start() < own.dataOffset() || sectors.start() >= dataOf(own).end();
        SectorRange inData = sectors.intersection(dataOf(own));
        if (!inData.isEmpty()) {
          data.put(
              own.deviceUuid(),
              SectorRange.ofLength(inData.start() - own.dataOffset(), inData.length()));
        }
      }
    }
    return new LateEffects(data.build(), metadata, takenOver);
  }

  private static SectorRange dataOf(Superblock own) {
    return SectorRange.ofLength(own.dataOffset(), own.size());
  }
}
