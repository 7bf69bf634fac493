package io.mirrorctl.core.array.internal.assembly;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.format.Superblock;
import java.util.List;

/**
 * A member that has a role in the most up-to-date superblock, but whose disk is unavailable or
 * unusable.
 *
 * @param number the member's number, as in {@link Superblock#devNumber}
 */
public record MissingMember(int role, int number) {
  static String describe(List<MissingMember> missing) {
    return missing.stream()
        .map(member -> "role %d, disk number %d".formatted(member.role(), member.number()))
        .collect(joining("; "));
  }
}
