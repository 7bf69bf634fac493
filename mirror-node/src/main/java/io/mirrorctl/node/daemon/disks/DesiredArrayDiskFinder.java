package io.mirrorctl.node.daemon.disks;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.assembly.SharedArrayProperties;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * Finds the disks for an automatic start of an array. The finder never writes, and {@link
 * AssemblyDiskSelector} still checks the disks that it returns.
 *
 * <p>Threading: any thread. Blocks as {@link MemberDiskScanner} does.
 */
public record DesiredArrayDiskFinder(DiskCatalog catalog) {

  /**
   * Returns the disks of an array.
   *
   * @throws IOException if no disk is found, or if a restart needs a disk that is unreadable
   */
  public List<String> find(DesiredArray array) throws IOException {
    if (array.uuid().isEmpty()) {
      return array.disks();
    }
    return array.source() == DesiredArray.Source.RESTART
        ? readableMembers(array, array.uuid().get())
        : scan(array, array.uuid().get());
  }

  /** Returns the members of a volume among the files that it lists, and probes no other disk. */
  public List<String> findListed(DesiredArray volume) throws IOException {
    UUID uuid = volume.uuid().orElseThrow();
    if (volume.source() == DesiredArray.Source.RESTART) {
      return readableMembers(volume, uuid);
    }
    List<MemberDiskScanner.ProbeResult> probes = catalog.scanner().probeNamed(volume.disks());
    MemberDiskScanner.checkNoneOpening(probes, uuid);
    List<String> members = ScannedDiskSet.fromProbes(probes).ofArray(uuid).names();
    if (members.isEmpty()) {
      throw ArrayException.failed(
              probes.stream()
                  .map(probe -> "; " + probe.whyNot())
                  .collect(joining("", "no member file is available", "")))
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
    return members;
  }

  private List<String> scan(DesiredArray array, UUID uuid) throws ArrayException {
    MemberDiskScanner.Result scan = catalog.scanFor(uuid, array.disks());
    List<String> members = new ScannedDiskSet(scan.members()).ofArray(uuid).names();
    if (members.isEmpty()) {
      throw ArrayException.failed(AutoAssemblyDecision.notFoundReason(uuid, scan))
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
    return members;
  }

  /**
   * Returns the listed disks that are readable and still belong to the array. An unreadable disk is
   * omitted unless the superblocks of the other disks require it.
   */
  private List<String> readableMembers(DesiredArray array, UUID uuid) throws IOException {
    MemberDiskScanner scanner = catalog.scanner();
    Map<UUID, String> present = new LinkedHashMap<>();
    List<String> unreadable = new ArrayList<>();
    List<MemberDiskScanner.ProbeResult> results = scanner.probeNamed(array.disks());
    MemberDiskScanner.checkNoneOpening(results, uuid);
    Iterator<MemberDiskScanner.ProbeResult> probes = results.iterator();
    for (String disk : array.disks()) {
      switch (probes.next()) {
        case MemberDiskScanner.ProbeResult.Excluded(String why) -> unreadable.add(why);
        case MemberDiskScanner.ProbeResult.Member(var found, boolean hasCorruptLog)
            when found.array().equals(uuid) && !hasCorruptLog ->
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
          ? e.about(array.name())
          : new IOException(unreadable.getFirst(), e);
    }
    return disks;
  }
}
