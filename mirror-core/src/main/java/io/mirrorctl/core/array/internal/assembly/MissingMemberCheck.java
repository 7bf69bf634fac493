package io.mirrorctl.core.array.internal.assembly;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.core.array.internal.assembly.AssemblyPlan.Placement;
import io.mirrorctl.core.format.Superblock;

/** The result of {@link AssemblyPlan#missingNumbers}, for callers that do not use it yet. */
public record MissingMemberCheck(ImmutableSortedSet<Integer> numbers) {
  public static MissingMemberCheck of(ImmutableList<Placement> placements, Superblock freshest) {
    return new MissingMemberCheck(
        new AssemblyPlan(freshest, placements, ImmutableList.of(), ImmutableList.of())
            .missingNumbers());
  }
}
