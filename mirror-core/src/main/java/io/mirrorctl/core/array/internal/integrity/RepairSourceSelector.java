package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.ChecksumFunction;
import java.nio.ByteBuffer;
import java.util.Collections;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The rules that decide which copy of a block is the source for a repair. Resync, rebuild, grow,
 * read repair, verified reads, {@code check --mend} and {@code repair} all use these rules.
 *
 * <p>The rules maintain invariant I15: data that matches its checksum is never overwritten by data
 * that does not. The invariant does not apply if a client may have written the block since the
 * checksum was computed. The first rule that applies selects the copy:
 *
 * <ol>
 *   <li>A copy that matches a valid checksum wins, whichever member holds it, unless a different
 *       copy matches too.
 *   <li>If a client may have read the block, the copy on the member that serves reads wins
 *       (invariant I10).
 *   <li>A copy wins if a majority of the in-sync members hold it. Without a majority, a copy that
 *       matches the last known checksum wins. As a last resort, the member that serves reads
 *       supplies the copy.
 * </ol>
 *
 * <p>Only a match with a valid checksum proves that the chosen copy is correct. Rules 2 and 3 are
 * safe only among in-sync members, because each in-sync member holds every flushed write. These two
 * rules must therefore never be applied to a member that is being rebuilt.
 *
 * <p>{@code repair} can leave a block unchanged, so it uses only a checksum and a majority.
 */
final class RepairSourceSelector {
  private RepairSourceSelector() {}

  /**
   * Returns a member whose copy matches the checksum. The result is empty if no copy matches, if
   * different copies match, or if there is no checksum.
   */
  static Optional<MirrorLeg> findMatching(Map<MirrorLeg, ByteBuffer> copies, int checksum) {
    return isAmbiguous(copies, checksum)
        ? Optional.empty()
        : matching(copies, checksum).findFirst();
  }

  /**
   * Returns a member whose copy is the only one to match the checksum, or else is held by a strict
   * majority. A majority proves nothing if the checksum refutes it.
   */
  static Optional<MirrorLeg> findProven(Map<MirrorLeg, ByteBuffer> copies, int checksum) {
    Optional<MirrorLeg> voted =
        majority(copies)
            .filter(leg ->
                checksum == BlockChecksums.NONE
                    || ChecksumFunction.matches(checksum, copies.get(leg)));
    return findMatching(copies, checksum).or(() -> voted);
  }

  /** Returns whether different copies match the checksum, which therefore proves nothing. */
  static boolean isAmbiguous(Map<MirrorLeg, ByteBuffer> copies, int checksum) {
    return matching(copies, checksum).map(copies::get).distinct().count() > 1;
  }

  private static Stream<MirrorLeg> matching(Map<MirrorLeg, ByteBuffer> copies, int checksum) {
    return copies.keySet().stream()
        .filter(leg -> ChecksumFunction.matches(checksum, copies.get(leg)));
  }

  /**
   * Selects the in-sync member whose copy of a block is kept. This method applies when no valid
   * checksum identifies the correct copy.
   *
   * @param reader the member that serves reads of the block
   * @param lastKnown a checksum that a later write may have superseded
   */
  static MirrorLeg chooseUnverified(
      Map<MirrorLeg, ByteBuffer> copies, MirrorLeg reader, int lastKnown, boolean mayHaveBeenRead) {
    if (mayHaveBeenRead) {
      return reader;
    }
    return majority(copies).or(() -> findMatching(copies, lastKnown)).orElse(reader);
  }

  private static Optional<MirrorLeg> majority(Map<MirrorLeg, ByteBuffer> copies) {
    return copies.keySet().stream()
        .filter(leg -> 2 * Collections.frequency(copies.values(), copies.get(leg)) > copies.size())
        .findFirst();
  }
}
