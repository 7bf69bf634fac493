package io.mirrorctl.cluster.simulation;

import static io.mirrorctl.cluster.simulation.PlantedBugs.bug;

import io.mirrorctl.planted.PlantedBug;
import java.util.List;

/**
 * Planted bugs that, after a lost connection, mistake another disk for a member or a disk's stale
 * data for valid data.
 */
final class PlantedDiskBugs {
  private PlantedDiskBugs() {}

  static final List<PlantedBug> ALL =
      List.of(
          bug(
              "unlogged",
              "a rebuild skips unreadable sectors without logging them as bad",
              "core/array/internal/sync/ResyncRangeCopier",
              "return logBadBlocks(lost, targets) ? Result.DONE : Result.MEMBERS_CHANGED;",
              "return Result.DONE;"),
          bug(
              "unwritten",
              "a sector is removed from the bad-block log without being rewritten",
              "core/array/internal/member/BadBlockAwareWrite",
              "if (!write.attempt(bad)) {",
              "if (bad.isEmpty()) {"),
          bug(
              "logged",
              "a write is acknowledged while the only members that have it log it as bad",
              "core/array/internal/io/MirroredWriteOperation",
              "if (!overwritten.isEmpty()) {",
              "if (false) {"),
          bug(
              "half-known",
              "any disk of the array is accepted as the member",
              "core/array/internal/metadata/MemberMetadataVerifier",
              "s.setUuid().equals(array) && s.deviceUuid().equals(uuid)",
              "s.setUuid().equals(array)"),
          bug(
              "age",
              "an older snapshot of a disk is accepted as the current member",
              "core/array/internal/metadata/MemberMetadataVerifier",
              "if (activeLeg.isEmpty()) {",
              "if (activeLeg.isEmpty() || expected.isPresent()) {"),
          bug(
              "others",
              "a disk is accepted although it lacks the writes of other nodes",
              "core/array/internal/metadata/MemberMetadataVerifier",
              "checkAllSlots && isShared ? readMinCounters(member, geometry)",
              "!checkAllSlots && isShared ? readMinCounters(member, geometry)"));
}
