package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.MappedExtent;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import org.jspecify.annotations.Nullable;

/** Reads the extents of a file in the order of their offsets, with one page of them in memory. */
final class ExtentCursor {
  private final PoolStorage storage;
  private final String file;
  private final AtomicLong mappedExtents;
  private List<MappedExtent> page = List.of();
  private int index;
  private boolean ended;

  /** Creates a cursor that adds the number of extents that it reads to a counter. */
  ExtentCursor(PoolStorage storage, String file, AtomicLong mappedExtents) {
    this.storage = storage;
    this.file = file;
    this.mappedExtents = mappedExtents;
  }

  /** Returns the first storage from an offset on, or null. The offsets must not decrease. */
  @Nullable MappedExtent from(long offset) throws PoolException {
    while (!ended) {
      for (; index < page.size(); index++) {
        if (page.get(index).end() > offset) {
          return page.get(index).from(offset);
        }
      }
      page = storage.map(file, offset);
      index = 0;
      ended = page.isEmpty() || page.getLast().end() <= offset;
      mappedExtents.addAndGet(page.size());
    }
    return null;
  }

  /** Returns the number of bytes that two unchanging files share at equal offsets. */
  long bytesInCommon(ExtentCursor other) throws PoolException {
    long common = 0;
    long offset = 0;
    while (true) {
      MappedExtent mine = from(offset);
      MappedExtent theirs = other.from(offset);
      if (mine == null || theirs == null) {
        return common;
      }
      offset = Math.min(mine.end(), theirs.end());
      if (mine.coincidesWith(theirs)) {
        common += Math.max(0, offset - Math.max(mine.offset(), theirs.offset()));
      }
    }
  }
}
