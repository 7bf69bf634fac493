package io.mirrorctl.volume.space;

import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeLimits;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import java.io.IOException;
import java.util.Collection;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;

/**
 * The room for new volumes whose copies are on different hosts.
 *
 * @param totalBytes about how large they can be together
 * @param largestBytes a size that one of them can have, which is close to the largest
 */
public record VolumeCapacity(long totalBytes, long largestBytes) {
  public static final VolumeCapacity NONE = new VolumeCapacity(0, 0);

  /** Reads the records and lists the pools. */
  public static VolumeCapacity measure(VolumeContext context, int members) throws IOException {
    context.records().readDrainedPools();
    PoolListings pools = context.pools().refresh();
    VolumeRecords.View records = context.records().latest();
    if (records.all().stream().filter(VolumeRecord::exists).count() >= VolumeLimits.MAX_VOLUMES) {
      return NONE;
    }
    var placement = new Placement(pools, records, context.host().cluster().isPresent());
    return of(placement.freeBytesByHost(), members, context.slots());
  }

  /** Computes the capacity from the unpromised space in each pool of each host. */
  static VolumeCapacity of(Collection<List<Long>> hosts, int members, int slots) {
    if (hosts.size() < members) {
      return NONE;
    }
    List<Long> largestPools =
        hosts.stream().map(Collections::max).sorted(Comparator.reverseOrder()).toList();
    long largest = sizeWithin(largestPools.get(members - 1), slots);
    long[] sums =
        hosts.stream().mapToLong(pools -> pools.stream().reduce(0L, Long::sum)).sorted().toArray();
    // Each of the largest hosts takes only one copy, so the others must take the remaining ones.
    long total = Long.MAX_VALUE;
    long smallerHosts = 0;
    for (int i = 0; i < sums.length; i++) {
      smallerHosts += sums[i];
      int remainingCopies = members - (sums.length - 1 - i);
      if (remainingCopies > 0) {
        total = Math.min(total, smallerHosts / remainingCopies);
      }
    }
    return largest == 0 ? NONE : new VolumeCapacity(total, largest);
  }

  /** Returns the size of a volume whose file fits into some space, or 0 if there is none. */
  private static long sizeWithin(long freeBytes, int slots) {
    long bound = Math.clamp(wholeBlocks(freeBytes), VolumeLayout.MIN_BYTES, VolumeLayout.MAX_BYTES);
    long metadataBytes = new VolumeLayout(bound, slots).fileBytes() - bound;
    long size = Math.min(bound, wholeBlocks(freeBytes - metadataBytes));
    return size < VolumeLayout.MIN_BYTES ? 0 : size;
  }

  private static long wholeBlocks(long bytes) {
    return bytes / ChecksumArea.BLOCK_BYTES * ChecksumArea.BLOCK_BYTES;
  }
}
