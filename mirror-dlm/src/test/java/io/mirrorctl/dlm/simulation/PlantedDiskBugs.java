package io.mirrorctl.dlm.simulation;

import static io.mirrorctl.dlm.simulation.PlantedBugs.bug;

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
              "a member is filled without sectors that no disk can read, and does not log them",
              "core/array/internal/sync/RangeCopy",
              "return logBadBlocks(lost, targets) ? Result.DONE : Result.CHANGED;",
              "return Result.DONE;"),
          bug(
              "unwritten",
              "a sector leaves the bad-block log though the write did not go there",
              "core/array/internal/member/PartialWrite",
              "if (!write.attempt(bad)) {",
              "if (bad.isEmpty()) {"),
          bug(
              "logged",
              "a write is acknowledged while the only members that have it log it as bad",
              "core/array/internal/io/MemberWrite",
              "if (!overwritten.isEmpty()) {",
              "if (false) {"),
          bug(
              "half-known",
              "any disk of the array passes for the member",
              "core/array/internal/metadata/MemberVerifier",
              "s.setUuid().equals(array) && s.deviceUuid().equals(uuid)",
              "s.setUuid().equals(array)"),
          bug(
              "age",
              "an older state of a disk passes for the disk",
              "core/array/internal/metadata/MemberVerifier",
              "if (used.isEmpty()) {",
              "if (used.isEmpty() || known.isPresent()) {"),
          bug(
              "others",
              "a disk passes that has all of this node's writes, and lacks those of others",
              "core/array/internal/metadata/MemberVerifier",
              "closely && isShared ? onAll(member, geometry)",
              "!closely && isShared ? onAll(member, geometry)"));
}
