package io.mirrorctl.node.simulation;

import io.mirrorctl.core.block.MappedExtent;
import io.mirrorctl.core.pool.ImageFileName;
import io.mirrorctl.core.pool.MemberFileName;
import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;

/**
 * The storage of a simulated pool at one moment. Files share a block if they have the same page.
 */
final class SimulatedSpace {
  private final Map<Object, SimulatedPoolFile> files;
  private final IdentityHashMap<byte[], Integer> users = new IdentityHashMap<>();
  private final IdentityHashMap<byte[], Long> addresses = new IdentityHashMap<>();
  private long usedBytes;

  /** Takes the files by their {@link MemberFileName} or {@link ImageFileName}. */
  SimulatedSpace(Map<Object, SimulatedPoolFile> files) {
    this.files = files;
    for (SimulatedPoolFile file : files.values()) {
      usedBytes += file.allocated();
      for (byte[] page : file.clonedPages()) {
        addresses.putIfAbsent(page, (long) addresses.size() * page.length);
        if (users.merge(page, 1, Integer::sum) > 1) {
          usedBytes -= page.length;
        }
      }
    }
  }

  long usedBytes() {
    return usedBytes;
  }

  private boolean isShared(byte[] page) {
    return users.getOrDefault(page, 0) > 1;
  }

  /** Returns the extents of a file. Only shared ones have an address. */
  List<MappedExtent> map(String file, long offset) {
    List<MappedExtent> extents = new ArrayList<>();
    Object name =
        file.contains("@")
            ? ImageFileName.tryParse(file).orElseThrow()
            : MemberFileName.parse(file);
    files
        .get(name)
        .pagesFrom(offset)
        .forEach((number, page) ->
            extents.add(
                new MappedExtent(
                    number * page.length,
                    addresses.getOrDefault(page, 0L),
                    page.length,
                    isShared(page) ? MappedExtent.SHARED : 0)));
    return extents;
  }
}
