package io.mirrorctl.attach.worker;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;

/**
 * A hash table that indexes requests by device region, so that overlapping requests can be found
 * quickly.
 */
final class OverlappingRequestIndex {
  private static final int REGION_SHIFT = 16;

  /**
   * The number of hash buckets. The number is prime, so that evenly spaced file system metadata
   * spreads over all buckets.
   */
  private static final int BUCKETS = 8191;

  private static final Comparator<KernelRequest> OLDEST_FIRST =
      Comparator.comparingLong(request -> request.sequence);

  private static final List<KernelRequest> EMPTY = List.of();

  /** The empty buckets share one list, which keeps the index of an idle device small. */
  private final List<List<KernelRequest>> buckets =
      new ArrayList<>(Collections.nCopies(BUCKETS, EMPTY));

  void add(KernelRequest request) {
    for (int i = bucketCount(request) - 1; i >= 0; i--) {
      int bucket = bucket(request.offset, i);
      if (buckets.get(bucket).isEmpty()) {
        buckets.set(bucket, new ArrayList<>(2));
      }
      buckets.get(bucket).add(request);
    }
  }

  /** Removes a request, which must be in the index. */
  void remove(KernelRequest request) {
    for (int i = bucketCount(request) - 1; i >= 0; i--) {
      int bucket = bucket(request.offset, i);
      buckets.get(bucket).remove(request);
      if (buckets.get(bucket).isEmpty()) {
        buckets.set(bucket, EMPTY);
      }
    }
  }

  /** Returns the other requests that overlap the given request, oldest first. */
  List<KernelRequest> overlapping(KernelRequest request) {
    List<KernelRequest> found = new ArrayList<>();
    for (int i = bucketCount(request) - 1; i >= 0; i--) {
      int bucket = bucket(request.offset, i);
      for (KernelRequest other : buckets.get(bucket)) {
        // Two requests can share many buckets. Count the overlap only in the bucket where it
        // starts.
        if (other != request
            && other.overlaps(request)
            && bucket(Math.max(other.offset, request.offset), 0) == bucket) {
          found.add(other);
        }
      }
    }
    if (found.size() > 1) {
      found.sort(OLDEST_FIRST);
    }
    return found;
  }

  private static int bucketCount(KernelRequest request) {
    return (int)
        Math.min(
            BUCKETS, ((request.end() - 1) >> REGION_SHIFT) - (request.offset >> REGION_SHIFT) + 1);
  }

  private static int bucket(long offset, int step) {
    return (int) (((offset >> REGION_SHIFT) + step) % BUCKETS);
  }
}
