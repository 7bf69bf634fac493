package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.env.Invariant;
import java.nio.ByteBuffer;
import java.util.Comparator;
import java.util.List;
import java.util.UUID;

/**
 * A check that a rebuilt member returns the data that clients have been reading (invariant I10).
 *
 * <p>On an array with checksums, a rebuild can finish while the existing members still differ in a
 * chunk that another node has yet to resync. The rebuilt member takes over some of the reads, so it
 * must hold the same data as the member that has served those reads so far.
 */
final class RebuiltMemberChecker {
  /** One member's copy of a sector. */
  record Copy(UUID member, boolean writeMostly, ByteBuffer data) {}

  private RebuiltMemberChecker() {}

  /**
   * Checks one sector.
   *
   * @param sources the copies on the members that were in sync during the rebuild
   * @param rebuilt the copies on the members that have just become in sync
   * @throws AssertionError if a rebuilt copy differs from the source that served reads
   */
  static void check(int sector, List<Copy> sources, List<Copy> rebuilt) {
    long unit = sector * 512L / ReadBalancingStrategy.UNIT_BYTES;
    Comparator<Copy> readPriority =
        Comparator.comparing((Copy copy) -> !copy.writeMostly())
            .thenComparing(
                copy -> ReadBalancingStrategy.hash(copy.member(), unit), Long::compareUnsigned);
    var served = sources.stream().max(readPriority).map(Copy::data);
    for (Copy copy : rebuilt) {
      Invariant.check(
          served.filter(copy.data()::equals).isPresent(),
          "I10: a member becomes in sync while its sector %d differs from the copy that serves reads",
          sector);
    }
  }
}
