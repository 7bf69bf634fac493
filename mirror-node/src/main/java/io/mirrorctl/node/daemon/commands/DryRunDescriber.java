package io.mirrorctl.node.daemon.commands;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.DryRun;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * Describes what a command would do, without making the change. If a change would be refused, the
 * dry run throws the same exception as the real command.
 *
 * <p>Threading: may be called from any thread; the methods open and read disks.
 */
record DryRunDescriber(RunningArrayRegistry arrays) {

  String reAdd(RunningArray array, NodeRequest.ReAdd request) throws IOException {
    if (array.mirror().reAdd().hasReturned(request.disk())) {
      return "%s has already been re-added, so nothing would change".formatted(request.disk());
    }
    if (array.hasDisk(request.disk())) {
      return describeAddition(array, request.disk(), dryRun(array).reAdd(request.disk()));
    }
    try (BlockDevice disk = arrays.openFor(array, request.disk(), false)) {
      return describeAddition(array, request.disk(), dryRun(array).reAdd(disk));
    }
  }

  static String describeAddition(RunningArray array, String disk, DryRun.Entry entry) {
    ArrayStatus status = array.status();
    String size = ByteSize.format(status.sizeSectors() * SectorRange.SECTOR_BYTES);
    return switch (entry) {
          case NEW ->
              "%s would be overwritten and become %s"
                  .formatted(
                      disk,
                      status.degraded()
                          ? "a member in place of a missing one, with a rebuild of " + size
                          : "a spare");
          case KNOWN_TO_BITMAP ->
              "%s would be re-added in its former role; only what changed since would be copied"
                  .formatted(disk);
          case FILLED_ANEW ->
              "%s would be re-added in its former role; all %s would be copied"
                  .formatted(disk, size);
        }
        + clusterCaveat(array);
  }

  private static String clusterCaveat(RunningArray array) {
    return array.shared().isPresent()
        ? "; whether the other nodes can find the disk was not checked"
        : "";
  }

  String replace(RunningArray array, NodeRequest.Replace request) throws IOException {
    if (array.hasDisk(request.with())) {
      dryRun(array).replaceWithSpare(request.disk(), request.with());
    } else {
      try (BlockDevice disk = arrays.openFor(array, request.with(), request.force())) {
        dryRun(array).replace(request.disk(), disk, request.force());
      }
    }
    return "%s would be overwritten and rebuilt while %s stays in use, and the old member would then be marked faulty%s"
        .formatted(request.with(), request.disk(), clusterCaveat(array));
  }

  String remove(RunningArray array, NodeRequest.Remove request) throws IOException {
    dryRun(array).remove(request.disk());
    return "%s would be removed from the array and closed".formatted(request.disk())
        + removalWarning(array, request).map(warning -> "; " + warning).orElse("");
  }

  /** Returns a warning if the disk that is about to be removed must not be discarded. */
  static Optional<String> removalWarning(RunningArray array, NodeRequest.Remove request) {
    return array
        .members()
        .reasonToKeep(request.disk())
        .map(reason -> "keep %s unchanged, because %s".formatted(request.disk(), reason));
  }

  String grow(RunningArray array, NodeRequest.Grow request) throws IOException {
    List<String> changes = new ArrayList<>();
    ArrayStatus status = array.status();
    if (request.members().isPresent()) {
      int count = request.members().getAsInt();
      dryRun(array).growMembers(count);
      changes.add("%d members instead of %d".formatted(count, status.raidDisks()));
    }
    if (request.sizeBytes().isPresent()) {
      long sectors = ArrayManagementCommands.requestedSectors(array, request);
      dryRun(array).growSize(sectors, request.force());
      changes.add(
          "%s instead of %s"
              .formatted(
                  ByteSize.format(sectors * SectorRange.SECTOR_BYTES),
                  ByteSize.format(status.sizeSectors() * SectorRange.SECTOR_BYTES)));
    }
    return "%s would have %s".formatted(array.name(), String.join(" and ", changes));
  }

  /** Describes what would happen if a node were ejected from the cluster. */
  static String eject(
      ClusterMembers members, List<OfflineNode> offlineNodes, NodeRequest.Eject request)
      throws ArrayException {
    Optional<OfflineNode> down =
        offlineNodes.stream()
            .filter(node -> matchesNode(request, node.name(), node.number()))
            .findFirst();
    if (down.isPresent()) {
      return "%s, which %s, would no longer be expected to rejoin"
          .formatted(down.get().name(), down.get().lost() ? "died" : "is down");
    }
    ClusterMembers.Member victim =
        members.nodes().stream()
            .filter(node -> matchesNode(request, node.name(), node.number()))
            .findFirst()
            .orElseThrow(() ->
                ArrayException.failed(
                    "cluster %s has no node %s; it has %s"
                        .formatted(
                            members.cluster(),
                            request.node(),
                            members.nodes().stream()
                                .map(ClusterMembers.Member::name)
                                .collect(joining(", ")))));
    if (victim.name().equals(members.self())) {
      throw ArrayException.failed(
          "node %s cannot eject itself; use mirrorctl leave instead".formatted(victim.name()));
    }
    String slots =
        victim.slots().stream()
            .map(slot -> "slot %d of %s".formatted(slot.slot(), slot.array()))
            .collect(joining(", "));
    return "%s (number %d, incarnation %d, %s) would be ejected and its clients would get errors; %s"
        .formatted(
            victim.name(),
            victim.number(),
            victim.incarnation(),
            victim.state(),
            slots.isEmpty()
                ? "it shares no array with this node"
                : slots
                    + " would be taken over when its lease expires"
                    + (request.fenced()
                        ? ""
                        : " and the fence command, if there is one, succeeds"));
  }

  private static boolean matchesNode(NodeRequest.Eject request, String name, int number) {
    return request.node().equals(name) || request.node().equals(Integer.toString(number));
  }

  private static DryRun dryRun(RunningArray array) {
    return array.members().dryRun();
  }
}
