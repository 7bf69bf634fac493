package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.collect.Maps;
import io.mirrorctl.core.array.internal.integrity.BlockOverwriter.Choice;
import io.mirrorctl.core.array.internal.integrity.BlockOverwriter.Copies;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.ChecksumFunction;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;

/**
 * Makes the differing blocks of a range equal for a repair. Each block is decided separately, and
 * only decided blocks are written. A damaged block is never written, because the write would give
 * it a new checksum; only {@link DamageSalvager} does that.
 *
 * <p>Threading: as for {@link BlockOverwriter}.
 */
public record DifferenceResolver(BlockOverwriter overwriter, DamageLog damage) {

  /**
   * The member whose copies the operator has chosen.
   *
   * @param overridesProof whether its copy wins even if a checksum or a majority proves another
   */
  public record Source(MirrorLeg leg, boolean overridesProof) {}

  /**
   * The blocks that differed and were not damaged.
   *
   * @param written the blocks that are now equal
   * @param undecided the blocks that are unchanged, because nothing proves one copy, or because the
   *     proof contradicts the operator's choice
   */
  public record Result(BadBlockLog written, BadBlockLog undecided) {}

  /**
   * Resolves the differences on the members. The buffers do not change.
   *
   * @param values the valid checksums
   */
  public Result resolve(MemberRangeBuffers buffers, BlockChecksums values, Optional<Source> source)
      throws IOException {
    var copies = new Copies(buffers.range(), buffers.images());
    List<Choice> proven = new ArrayList<>();
    List<Choice> choices = new ArrayList<>();
    List<SectorRange> undecided = new ArrayList<>();
    for (SectorRange block : copies.blocks()) {
      Map<MirrorLeg, ByteBuffer> candidates = copies.of(block);
      int checksum =
          block.lengthBytes() == BLOCK_BYTES
              ? values.get(block.startBytes() / BLOCK_BYTES)
              : BlockChecksums.NONE;
      if (candidates.values().stream().distinct().count() > 1
          && !isDamaged(block, candidates, checksum)) {
        choose(candidates, buffers.substituted(), checksum, source)
            .ifPresentOrElse(
                leg ->
                    Choice.of(block, candidates, leg)
                        .addTo(
                            ChecksumFunction.matches(checksum, candidates.get(leg))
                                    && !RepairSourceSelector.isAmbiguous(candidates, checksum)
                                ? proven
                                : choices),
                () -> undecided.add(block));
      }
    }
    for (Choice choice : proven) {
      overwriter.writeProven(copies, choice, copies.images().keySet());
    }
    for (Choice choice : choices) {
      overwriter.write(copies, choice);
    }
    BadBlockLog written =
        BadBlockLog.of(
            Stream.concat(proven.stream(), choices.stream()).map(Choice::sectors).toList());
    if (!written.isEmpty() && damage.isListed(copies.range())) {
      damage.compared(written, BadBlockLog.EMPTY, BadBlockLog.EMPTY, BadBlockLog.EMPTY);
    }
    return new Result(written, BadBlockLog.of(undecided));
  }

  private boolean isDamaged(SectorRange block, Map<MirrorLeg, ByteBuffer> copies, int checksum) {
    if (checksum != BlockChecksums.NONE
        && copies.values().stream().noneMatch(copy -> ChecksumFunction.matches(checksum, copy))) {
      return true;
    }
    // The list outlasts a checksum that a crash has voided.
    return RepairSourceSelector.findMatching(copies, checksum).isEmpty()
        && damage.findings().damaged().overlaps(block);
  }

  private static Optional<MirrorLeg> choose(
      Map<MirrorLeg, ByteBuffer> copies,
      Set<MirrorLeg> substituted,
      int checksum,
      Optional<Source> source) {
    Optional<MirrorLeg> proven =
        RepairSourceSelector.findMatching(copies, checksum)
            .or(() ->
                RepairSourceSelector.findProven(
                    Maps.filterKeys(copies, leg -> !substituted.contains(leg)), checksum));
    if (source.isEmpty()) {
      return proven;
    }
    MirrorLeg chosen = source.get().leg();
    boolean isRefuted = proven.isPresent() && !copies.get(proven.get()).equals(copies.get(chosen));
    return isRefuted && !source.get().overridesProof() ? Optional.empty() : Optional.of(chosen);
  }
}
