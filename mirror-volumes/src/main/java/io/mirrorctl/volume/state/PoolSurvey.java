package io.mirrorctl.volume.state;

import java.io.IOException;
import java.util.List;
import java.util.Set;

/**
 * Fresh listings of the pools, with the files in them that may be unclaimed. A file is recorded
 * before it is created, and its entry is dropped after it is removed. A listed file is therefore
 * unclaimed only if the records lack it both before and after the listing.
 *
 * @param suspects the files with final names that the records lacked before the listing
 */
public record PoolSurvey(PoolListings pools, List<VolumeFile> suspects) {
  public static PoolSurvey take(VolumeContext context) throws IOException {
    VolumeRecords.View before = context.records().current();
    PoolListings pools = context.pools().refresh();
    return new PoolSurvey(pools, pools.unclaimedMembers(before));
  }

  /** Returns the unclaimed files with final names, given the records after the listing. */
  public List<VolumeFile> unclaimed(VolumeRecords.View after) {
    Set<VolumeFile> claimed = after.claimedFiles();
    return suspects.stream().filter(file -> !claimed.contains(file)).toList();
  }
}
