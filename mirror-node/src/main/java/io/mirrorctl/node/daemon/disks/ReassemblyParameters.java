package io.mirrorctl.node.daemon.disks;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.assembly.SharedArrayProperties;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * The parameters for automatically reassembling an array that was in use. The parameters list the
 * originally requested disks and every disk that has been a member at any time since that request.
 * Former members are listed because they might have been re-added in the meantime. The options
 * {@code --run} and {@code --force} are not applied again on reassembly, because they were an
 * operator's one-time decision. Forcing the start again would be unsafe, because other nodes might
 * have written newer data to a disk that is now missing.
 *
 * @param array the array's UUID
 * @param spares the spares for which the reassembly waits, although the superblocks do not require
 *     them
 */
public record ReassemblyParameters(
    NodeRequest.Assemble request, UUID array, ImmutableSet<String> spares) {

  /**
   * Returns a copy that does not wait for spares. A missing spare might never return. If the spare
   * becomes available later, it can be added to the array again.
   */
  public ReassemblyParameters withoutSpares() {
    return new ReassemblyParameters(request, array, ImmutableSet.of());
  }

  /**
   * Returns a request to reassemble the array from the disks that are currently readable and still
   * belong to it. An unreadable disk is omitted if the superblocks of the other disks do not
   * require it. This method blocks.
   *
   * @throws IOException if a required member or one of the {@link #spares} is unreadable; the
   *     message says why the disk cannot be read
   */
  public NodeRequest.Assemble resolveRequest(MemberDiskScanner scanner) throws IOException {
    Map<UUID, String> present = new LinkedHashMap<>();
    List<String> unreadable = new ArrayList<>();
    Iterator<MemberDiskScanner.ProbeResult> probes = scanner.probeNamed(request.disks()).iterator();
    for (String disk : request.disks()) {
      switch (probes.next()) {
        case MemberDiskScanner.ProbeResult.Excluded(String why) when spares.contains(disk) ->
            throw new IOException(why);
        case MemberDiskScanner.ProbeResult.Excluded(String why) -> unreadable.add(why);
        case MemberDiskScanner.ProbeResult.Member(var found, boolean hasCorruptLog)
            when found.array().equals(array) && !hasCorruptLog ->
            present.putIfAbsent(found.device(), disk);
        default -> {} // The disk is no longer a member of this array.
      }
    }
    List<String> disks = List.copyOf(present.values());
    try (OpenDiskSet open = scanner.open(disks)) {
      // Check for missing disks now, before this node joins the array and disturbs the other nodes.
      SharedArrayProperties.checkComplete(open.devices());
    } catch (ArrayException e) {
      throw unreadable.isEmpty()
          ? e.about(request.array())
          : new IOException(unreadable.getFirst(), e);
    }
    return NodeRequest.Assemble.of(request.array(), disks).withCoherent(request.coherent());
  }
}
