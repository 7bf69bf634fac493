package io.mirrorctl.node.daemon.disks;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.assembly.ArrayIdentity;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * How an array that was in use comes back by itself: with all disks that it was asked for with or
 * had since, as any may have been taken back meanwhile, and without {@code --run} or {@code
 * --force}: that was somebody's word for then, and others may have written since to a disk that is
 * not at hand now.
 *
 * @param array its UUID
 * @param spares disks that no superblock asks for, so that they are waited for
 */
public record Reassembly(NodeRequest.Assemble request, UUID array, ImmutableSet<String> spares) {

  /** The same without waiting for spares: they may be gone for good, and can be added again. */
  public Reassembly withoutSpares() {
    return new Reassembly(request, array, ImmutableSet.of());
  }

  /**
   * What brings the array back now: its disks that can be read and still belong to it. A disk that
   * cannot be read is left out if the superblocks of the others do not count on it. Blocks.
   *
   * @throws IOException if they do, or it was a spare, saying why it cannot be read
   */
  public NodeRequest.Assemble now(DiskSearch search) throws IOException {
    Map<UUID, String> there = new LinkedHashMap<>();
    List<String> missed = new ArrayList<>();
    Iterator<DiskSearch.Sight> sights = search.lookAtNamed(request.disks()).iterator();
    for (String disk : request.disks()) {
      switch (sights.next()) {
        case DiskSearch.Sight.LeftOut(String why) when spares.contains(disk) ->
            throw new IOException(why);
        case DiskSearch.Sight.LeftOut(String why) -> missed.add(why);
        case DiskSearch.Sight.Member(var found, boolean hasCorruptLog)
            when found.array().equals(array) && !hasCorruptLog ->
            there.putIfAbsent(found.device(), disk);
        default -> {} // no member of this array any more
      }
    }
    List<String> disks = List.copyOf(there.values());
    try (OpenDisks open = search.open(disks)) {
      ArrayIdentity.checkWhole(open.devices()); // before other nodes are disturbed by a join
    } catch (ArrayException e) {
      throw missed.isEmpty() ? e.about(request.array()) : new IOException(missed.getFirst(), e);
    }
    return NodeRequest.Assemble.of(request.array(), disks).withCoherent(request.coherent());
  }
}
